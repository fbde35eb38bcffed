/**
 * Tells persistent failures of the relay from transient ones, for the health endpoint.
 *
 * Failures are tracked per activity, because one that works (renewing leases) says nothing about one that does
 * not (deleting delivered rows).
 *
 * Invariants:
 *   P1. An activity is reported after FAILURES_MIN consecutive failures that span at least SPAN_MS_MIN.
 *   P2. One success ends the report. So does FORGET_MS without an attempt, as when another instance took over.
 */
import { catalogue, isHoldfastError } from '../../errors/index.ts'
import type { Clock } from '../../world/index.ts'
import { describe } from './retry-policy.ts'

const FAILURES_MIN = 3
const SPAN_MS_MIN = 5_000

/** Longer than the longest pause between two attempts. */
const FORGET_MS = 40_000

/** Something that keeps events from being delivered. */
export interface RelayProblem {
  /** What is affected, for example `leases` or `orders>inventory`. */
  readonly subject: string
  /** The error code and its detail. */
  readonly reason: string
}

/** The state of a relay that has problems. */
export interface RelayHealth {
  /** `stalled`: the relay's own work keeps failing. `degraded`: it works, but some events have to wait. */
  readonly status: 'stalled' | 'degraded'
  readonly problems: readonly RelayProblem[]
}

interface Streak {
  readonly count: number
  readonly firstMs: number
  readonly lastMs: number
  readonly error: unknown
}

/** Consecutive failures, by activity. The caller uses a fixed set of activity names. */
export class FailureStreaks {
  readonly #clock: Clock
  readonly #streaks = new Map<string, Streak>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records a failed attempt. */
  failed(activity: string, error: unknown): void {
    const lastMs = this.#clock.monotonicMs()
    const before = this.#streaks.get(activity)
    const { count, firstMs } =
      before !== undefined && this.#isRecent(before) ? before : { count: 0, firstMs: lastMs }
    this.#streaks.set(activity, { count: count + 1, firstMs, lastMs, error })
  }

  /** Records a successful attempt. */
  succeeded(activity: string): void {
    this.#streaks.delete(activity)
  }

  /** Awaits database work and records its outcome for each of the activities. */
  async track<T>(activities: readonly string[], work: Promise<T>): Promise<T> {
    try {
      const result = await work
      for (const each of activities) this.succeeded(each)
      return result
    } catch (error) {
      if (!isDatabaseDown(error)) for (const each of activities) this.failed(each, error)
      throw error
    }
  }

  /** The activities that fail persistently. */
  problems(): RelayProblem[] {
    return [...this.#streaks]
      .filter(([, each]) => each.count >= FAILURES_MIN && this.#isRecent(each))
      .filter(([, { firstMs, lastMs }]) => lastMs - firstMs >= SPAN_MS_MIN)
      .map(([subject, { error }]) => ({ subject, reason: reasonOf(error) }))
  }

  #isRecent({ lastMs }: Streak): boolean {
    return this.#clock.monotonicMs() - lastMs < FORGET_MS
  }
}

/** The readiness probe reports these itself, and stops reporting them as soon as the database is back. */
function isDatabaseDown(error: unknown): boolean {
  return isHoldfastError(error, 'HF_DB_UNREACHABLE') || isHoldfastError(error, 'HF_DB_READ_ONLY')
}

/** Health is served on the public port too, and the detail of a connection error names an internal address. */
function reasonOf(error: unknown): string {
  if (!isHoldfastError(error) || error.code === 'HF_DB_STATEMENT_FAILED') return describe(error)
  return `${error.code}: ${catalogue[error.code].title}`
}
