/**
 * Keeps one account's large or many answers from delaying the polls that all streams share.
 */

const ANSWERS_MAX = 200
const RESULT_CHARS = 1_000_000
const ACCOUNTS_MAX = 10_000

interface Owned {
  readonly account: string | undefined
}

/** Decides whose lookups go first in the statements of one loop, and how many are answered. */
export class ResultBudget {
  /** What each account has received since the last result that was not full. */
  readonly #receivedChars = new Map<string | undefined, number>()
  #limit = ANSWERS_MAX
  #isUnfinished = false

  /** Sorts by least attained service, and keeps the order within an account. */
  order<T extends Owned>(lookups: readonly T[]): readonly T[] {
    return lookups.toSorted((one, other) => this.#receivedBy(one) - this.#receivedBy(other))
  }

  /** Returns the number of answers to ask for. A statement may have failed because of its size. */
  begin(): number {
    if (this.#isUnfinished) this.#limit = 1
    this.#isUnfinished = true
    return this.#limit
  }

  /** Records the answers of a statement that has succeeded. */
  end(answers: readonly (Owned & { readonly chars: number })[]): void {
    for (const each of answers)
      this.#receivedChars.set(each.account, this.#receivedBy(each) + each.chars)
    if (answers.length < this.#limit || this.#receivedChars.size > ACCOUNTS_MAX)
      this.#receivedChars.clear()
    const largest = Math.max(1, ...answers.map(({ chars }) => chars))
    this.#limit = Math.min(ANSWERS_MAX, 2 * this.#limit, Math.ceil(RESULT_CHARS / largest))
    this.#isUnfinished = false
  }

  #receivedBy({ account }: Owned): number {
    return this.#receivedChars.get(account) ?? 0
  }
}
