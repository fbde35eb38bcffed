/**
 * Keeps one account's large or many results from delaying the polls that all streams share.
 */

const RESULTS_MAX = 200
const RESULT_CHARS = 1_000_000
const ACCOUNTS_MAX = 10_000

interface Owned {
  readonly account: string | undefined
}

/** Decides whose lookups go first in the statements of one loop, and how many are resolved. */
export class ResultBudget {
  /** What each account has received since the last result that was not full. */
  readonly #receivedChars = new Map<string | undefined, number>()
  #limit = RESULTS_MAX
  #isUnfinished = false

  /** Sorts by least attained service, and keeps the order within an account. */
  order<T extends Owned>(lookups: readonly T[]): readonly T[] {
    return lookups.toSorted((one, other) => this.#receivedBy(one) - this.#receivedBy(other))
  }

  /** Returns the number of results to ask for. A statement may have failed because of its size. */
  begin(): number {
    if (this.#isUnfinished) this.#limit = 1
    this.#isUnfinished = true
    return this.#limit
  }

  /** Records the results of a statement that has succeeded. */
  end(results: readonly (Owned & { readonly chars: number })[]): void {
    for (const each of results)
      this.#receivedChars.set(each.account, this.#receivedBy(each) + each.chars)
    if (results.length < this.#limit || this.#receivedChars.size > ACCOUNTS_MAX)
      this.#receivedChars.clear()
    const largest = Math.max(1, ...results.map(({ chars }) => chars))
    this.#limit = Math.min(RESULTS_MAX, 2 * this.#limit, Math.ceil(RESULT_CHARS / largest))
    this.#isUnfinished = false
  }

  #receivedBy({ account }: Owned): number {
    return this.#receivedChars.get(account) ?? 0
  }
}
