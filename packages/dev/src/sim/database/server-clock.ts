/**
 * A database server as an actor: its own clock, no timers, no network.
 *
 * PostgreSQL reads the clock through the patched globals, so `now()` is virtual. Some of its code
 * waits by reading the clock until it has moved (`pg_sleep`); on a clock that stands still it would
 * never end, so after some readings within one statement each further one takes a little time.
 *
 * Invariants:
 *   K1. Within one statement the clock stands still for the first `READINGS_FREE` readings.
 */
import type { Timers, World } from 'holdfast/internal'
import { never, type Actor } from '../current-process.ts'
import { Stream } from '../prng.ts'
import { type ClockError, EPOCH_MS } from '../process/process.ts'
import { LOCK_WAIT_MS } from './postgres.ts'

/** Readings of the clock that take no time. A busy statement needs about ten. */
const READINGS_FREE = 64

/** What each further reading takes, in µs. */
const READING_US = 500

/** Longer than any statement takes, in µs. */
const SOON_US = 1_000_000

/** A database server, for the patched globals. */
export class DatabaseActor implements Actor {
  readonly name: string
  readonly isDead = false
  readonly pausedUntilUs = 0
  readonly busyUntilUs = 0
  readonly world: World
  readonly programTimers: Timers
  readonly #time: { readonly nowUs: number }
  readonly #clockError: ClockError
  #readings = 0
  #sleptUs = 0
  #atUs: number | undefined
  /** The alarm of a statement that waits for a lock. */
  #alarm: (() => void) | undefined
  /** The alarm that is set, and does not matter. */
  #idle: { readonly ring: () => void; readonly atUs: number } | undefined
  readonly #cancel: () => void

  constructor(
    name: string,
    seed: number,
    time: { readonly nowUs: number },
    clockError: ClockError = { offsetMs: 0, driftPpm: 0 },
    /** Ends a statement that waits for a lock. */
    cancel: () => void = () => {},
  ) {
    this.#cancel = cancel
    this.name = name
    this.#time = time
    this.#clockError = clockError
    // PostgreSQL's timers interrupt a session; ours is never left running, so only one of them has a use.
    this.programTimers = {
      after: (delayMs, ring) => {
        if (delayMs <= LOCK_WAIT_MS) this.#ring(ring)
        else this.#idle = { ring, atUs: this.#nowUs + delayMs * 1_000 }
        return () => {}
      },
    }
    this.world = {
      clock: {
        monotonicMs: () => this.#readUs() / 1000,
        wallMs: () => EPOCH_MS + this.#clockError.offsetMs + this.#readUs() / 1000,
      },
      timers: this.programTimers,
      random: new Stream(seed, name),
      network: { send: never, listen: never },
    }
  }

  /** A statement begins; it sees the present time, or the time `atUs`. */
  begin(atUs?: number): void {
    this.#readings = 0
    this.#sleptUs = 0
    this.#ringIdle()
    this.#atUs = atUs
  }

  /** How long the last statement kept itself busy, in µs. */
  get sleptUs(): number {
    return this.#sleptUs
  }

  /** True if the last statement waited for a lock. Its alarm rings once more, or PostgreSQL believes it set. */
  wake(): boolean {
    const alarm = this.#alarm
    this.#alarm = undefined
    alarm?.()
    return alarm !== undefined
  }

  failed(error: unknown): void {
    throw error
  }

  escaped(): void {}

  said(): boolean {
    return false
  }

  /** While an alarm is due soon PostgreSQL sets no other, not even for a lock. So it rings before its time. */
  #ringIdle(): void {
    const idle = this.#idle
    if (idle === undefined || idle.atUs - this.#time.nowUs > SOON_US) return
    this.#idle = undefined
    this.#atUs = idle.atUs
    idle.ring()
  }

  /** An alarm that was overdue is over when it has rung. That of a lock is set again, for no time has passed. */
  #ring(alarm: () => void): void {
    const isFirst = this.#alarm === undefined
    this.#alarm = alarm
    if (!isFirst) return this.#cancel()
    alarm()
    if (this.#alarm === alarm) this.#alarm = undefined
  }

  get #nowUs(): number {
    return this.#atUs ?? this.#time.nowUs
  }

  #readUs(): number {
    this.#readings += 1
    if (this.#readings > READINGS_FREE) this.#sleptUs += READING_US
    return this.#nowUs + this.#sleptUs
  }
}
