/**
 * Distinguishes persistent failures of the relay from transient ones, for the health endpoint.
 *
 * Failures are tracked per activity, because one activity (such as renewing leases) can succeed
 * while another (such as deleting delivered rows) fails.
 *
 * Invariants:
 *   only-lasting-failures-are-unhealthy: An activity is reported after FAILURES_MIN consecutive failures that span at
 *     least SPAN_MS_MIN.
 *   one-success-restores-health: One success ends the report. So does EXPIRY_MS without an attempt, as when another
 *     instance has taken over.
 */
import { catalog } from '../../base/errors/catalog.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import type { Clock } from '../../base/world/world.ts'
import { formatFailure, isDatabaseDown } from './failures.ts'

const FAILURES_MIN = 3
const SPAN_MS_MIN = 5_000

/** This exceeds the longest delay between two attempts. */
const EXPIRY_MS = 40_000

/** A problem that prevents events from being delivered. */
export interface RelayProblem {
  /** What is affected, for example `leases` or `orders>inventory`. */
  readonly subject: string
  /** The error code and its detail. */
  readonly reason: string
}

/** The state of a relay that has problems. */
export interface RelayHealth {
  /**
   * `stalled`: the relay's own work keeps failing. `degraded`: it works, but some events have to
   * wait.
   */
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
  recordFailure(activity: string, error: unknown): void {
    const lastMs = this.#clock.monotonicMs()
    const before = this.#streaks.get(activity)
    const { count, firstMs } =
      before !== undefined && this.#isRecent(before) ? before : { count: 0, firstMs: lastMs }
    this.#streaks.set(activity, { count: count + 1, firstMs, lastMs, error })
  }

  /** Records a successful attempt. */
  recordSuccess(activity: string): void {
    this.#streaks.delete(activity)
  }

  /** Awaits database work and records its outcome for each of the activities. */
  async track<T>(activities: readonly string[], work: Promise<T>): Promise<T> {
    try {
      const result = await work
      for (const each of activities) this.recordSuccess(each)
      return result
    } catch (error) {
      // The readiness probe detects that itself, and recovers as soon as the database is back.
      if (!isDatabaseDown(error)) for (const each of activities) this.recordFailure(each, error)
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
    return this.#clock.monotonicMs() - lastMs < EXPIRY_MS
  }
}

/**
 * Describes an error, in most cases without its detail: health is also served on the public port,
 * and the detail of a connection error names an internal address.
 */
function reasonOf(error: unknown): string {
  if (!isHoldfastError(error) || error.code === 'HF_DB_STATEMENT_FAILED')
    return formatFailure(error)
  return `${error.code}: ${catalog[error.code].title}`
}
