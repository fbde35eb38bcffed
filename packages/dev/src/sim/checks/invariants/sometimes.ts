/**
 * Tracks the `sometimes` checks, which verify that a scenario reaches the situations it is meant to
 * test.
 *
 * For example, runs in which no account is ever empty say nothing about empty accounts. The checks
 * that no seed satisfied are reported at the end.
 *
 * Invariants:
 *   passed-check-is-not-repeated: Once a check has passed in a run, it is not evaluated again in that run.
 *   remaining-checks-run-last: A check that reads no database is evaluated after each commit. All remaining checks are
 *     evaluated at the end.
 */
import type { ExecutionContext } from '../../kernel/current-process.ts'
import { type Checks, type CheckSources, runCheck, NO_DETAIL, ReadSet } from './invariants.ts'

/** Tracks which `sometimes` checks have been satisfied in one run. */
export class ReachabilityTracker {
  readonly #sources: CheckSources
  readonly #observer: ExecutionContext
  readonly #pending: Map<string, { readonly check: Checks[string]; readSet: ReadSet | undefined }>
  readonly #reached: string[] = []
  readonly #unreachedReasons = new Map<string, string>()

  constructor(
    options: CheckSources & {
      readonly checks: Checks
      readonly observer: ExecutionContext
    },
  ) {
    this.#sources = options
    this.#observer = options.observer
    const pending = Object.entries(options.checks).map(
      ([name, check]) => [name, { check, readSet: undefined }] as const,
    )
    this.#pending = new Map(pending)
  }

  /** The names of the satisfied checks, in the order in which they first passed. */
  get reached(): readonly string[] {
    return this.#reached
  }

  /** The most recent failure detail of each remaining check that reported one. */
  get unreachedReasons(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.#unreachedReasons)
  }

  /** Runs the remaining checks whose data may have changed, or all of them if `isLast` is set. */
  async runDue({ isLast }: { readonly isLast: boolean } = { isLast: false }): Promise<void> {
    for (const [name, entry] of this.#pending) {
      const isUnchanged = entry.readSet?.isStale() === false && entry.readSet.reads.length > 0
      if (isUnchanged && !isLast) continue
      entry.readSet = new ReadSet()
      const detail = await runCheck(entry.check, this.#sources, entry.readSet, this.#observer)
      this.#unreachedReasons.delete(name)
      if (detail === undefined) {
        this.#pending.delete(name)
        this.#reached.push(name)
      } else if (detail !== NO_DETAIL) this.#unreachedReasons.set(name, detail)
    }
  }
}
