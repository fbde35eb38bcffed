/**
 * The execution context of a database server, which gives PostgreSQL a virtual clock and no real
 * timers or network.
 *
 * PostgreSQL reads the clock through the patched globals, so `now()` is virtual. Some of its code,
 * such as `pg_sleep`, waits by polling the clock, which would never end if the clock stood still.
 * After a number of reads within one statement, each further read therefore advances the clock
 * slightly.
 *
 * Invariants:
 *   first-clock-reads-are-free: Within one statement, the clock does not advance during the first `FREE_CLOCK_READS`
 *     reads.
 */
import type { Timers, World } from 'holdfast/internal'
import { never, type ExecutionContext } from '../kernel/current-process.ts'
import { RandomStream } from '../kernel/prng.ts'
import { type ClockError, EPOCH_MS } from '../kernel/process.ts'
import { LOCK_WAIT_MS } from './postgres.ts'

/**
 * The number of clock reads per statement that take no time. A complex statement needs about ten.
 */
const FREE_CLOCK_READS = 64

/**
 * The time that each further read takes, in microseconds. A wait polls the monotonic clock. A statement may read the
 * wall clock for each of its rows, with `clock_timestamp()`, and must not time out for that reason.
 */
const CLOCK_READ_US = { monotonic: 500, wall: 1 }

/**
 * A pending timer that is due within this time is fired early. It exceeds the duration of any
 * statement.
 */
const SOON_US = 1_000_000

/** The context in which the patched globals run PostgreSQL's code. */
export class DatabaseContext implements ExecutionContext {
  readonly name: string
  readonly isDead = false
  readonly pausedUntilUs = 0
  readonly busyUntilUs = 0
  readonly world: World
  readonly programTimers: Timers
  readonly #time: { readonly nowUs: number }
  readonly #clockError: ClockError
  #clockReads = 0
  #sleptUs = 0
  #atUs: number | undefined
  /** The timer callback of a statement that is waiting for a lock. */
  #lockTimer: (() => void) | undefined
  /** A pending timer that is unrelated to lock waits. */
  #pendingTimer: { readonly fire: () => void; readonly atUs: number } | undefined
  readonly #cancel: () => void

  constructor(
    name: string,
    seed: number,
    time: { readonly nowUs: number },
    clockError: ClockError = { offsetMs: 0, driftPpm: 0 },
    /** Cancels a statement that is waiting for a lock. */
    cancel: () => void = () => {},
  ) {
    this.#cancel = cancel
    this.name = name
    this.#time = time
    this.#clockError = clockError
    // PostgreSQL uses timers to interrupt a running statement. Here, statements run synchronously
    // and nothing runs between them, so only the short timer of a lock wait has to fire on time.
    this.programTimers = {
      after: (delayMs, fire) => {
        if (delayMs <= LOCK_WAIT_MS) this.#fireShortTimer(fire)
        else this.#pendingTimer = { fire, atUs: this.#nowUs + delayMs * 1_000 }
        return () => {}
      },
    }
    this.world = {
      clock: {
        monotonicMs: () => this.#readUs('monotonic') / 1000,
        wallMs: () => EPOCH_MS + this.#clockError.offsetMs + this.#readUs('wall') / 1000,
      },
      timers: this.programTimers,
      random: new RandomStream(seed, name),
      network: { send: never, listen: never },
    }
  }

  /** Starts a statement, which sees `atUs` as the time if given, and otherwise the current time. */
  begin(atUs?: number): void {
    this.#clockReads = 0
    this.#sleptUs = 0
    this.#firePendingTimer()
    this.#atUs = atUs
  }

  /** How long the last statement slept, in microseconds. */
  get sleptUs(): number {
    return this.#sleptUs
  }

  /**
   * Returns true if the last statement waited for a lock. Fires its timer again, or PostgreSQL
   * would consider it still pending.
   */
  finishLockWait(): boolean {
    const timer = this.#lockTimer
    this.#lockTimer = undefined
    timer?.()
    return timer !== undefined
  }

  onUncaughtError(error: unknown): void {
    throw error
  }

  onUnsimulatedIo(): void {}

  captureOutput(): boolean {
    return false
  }

  /**
   * Fires a pending timer early, because PostgreSQL sets no new timer, even for a lock, while
   * another is due soon.
   */
  #firePendingTimer(): void {
    const pending = this.#pendingTimer
    if (pending === undefined || pending.atUs - this.#time.nowUs > SOON_US) return
    this.#pendingTimer = undefined
    this.#atUs = pending.atUs
    pending.fire()
  }

  /**
   * Fires a short timer at once, and finds out whether it belongs to a lock wait. A timer that was
   * merely overdue is not set again. PostgreSQL sets a lock timer again, because no time has
   * passed, and that second call cancels the statement.
   */
  #fireShortTimer(timer: () => void): void {
    const isFirst = this.#lockTimer === undefined
    this.#lockTimer = timer
    if (!isFirst) return this.#cancel()
    timer()
    if (this.#lockTimer === timer) this.#lockTimer = undefined
  }

  get #nowUs(): number {
    return this.#atUs ?? this.#time.nowUs
  }

  #readUs(clock: keyof typeof CLOCK_READ_US): number {
    this.#clockReads += 1
    if (this.#clockReads > FREE_CLOCK_READS) this.#sleptUs += CLOCK_READ_US[clock]
    return this.#nowUs + this.#sleptUs
  }
}
