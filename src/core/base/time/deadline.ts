/**
 * Deadlines, measured on this process's monotonic clock.
 *
 * Clocks differ between processes, so requests carry the remaining time instead of an absolute
 * time. Each hop converts it to a local deadline and passes a smaller remainder to the next hop.
 *
 * Invariants:
 *   derived-deadline-is-never-later: A derived deadline is never later than its parent.
 *   deadlines-ignore-the-wall-clock: The wall clock is never used.
 *
 * Source: gRPC's relative deadlines. Finagle's absolute deadlines were rejected (ADR 0015).
 */
import type { Clock } from '../world/world.ts'

/** An immutable point in time after which an operation should be abandoned. */
export class Deadline {
  /** The deadline on this process's monotonic clock. */
  readonly atMs: number
  readonly #clock: Clock

  private constructor(clock: Clock, atMs: number) {
    this.#clock = clock
    this.atMs = atMs
  }

  /** Creates a deadline `ms` from now. */
  static in(clock: Clock, ms: number): Deadline {
    return new Deadline(clock, clock.monotonicMs() + ms)
  }

  /** Creates a deadline at `atMs` on the monotonic clock. */
  static at(clock: Clock, atMs: number): Deadline {
    return new Deadline(clock, atMs)
  }

  /** Returns the remaining time in ms, or 0 if the deadline has passed. */
  remainingMs(): number {
    return Math.max(0, this.atMs - this.#clock.monotonicMs())
  }

  /** Returns true if the deadline has passed. */
  hasPassed(): boolean {
    return this.remainingMs() <= 0
  }

  /** Returns a deadline `ms` from now, but no later than this one. */
  within(ms: number): Deadline {
    return new Deadline(this.#clock, Math.min(this.atMs, this.#clock.monotonicMs() + ms))
  }
}
