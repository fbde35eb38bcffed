/**
 * Wall clocks that jump, as they do when an operator sets the time, a virtual machine is migrated
 * or a time server is wrong.
 */
import type { Clock } from '../../../src/core/base/world/world.ts'

const DAY_MS = 86_400_000

/** Returns a clock whose wall time jumps up to a day forward or back on every read. */
export function createJumpingClock(seed: number, steady: Clock): Clock {
  let state = seed
  const nextRandom = (): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
  return {
    monotonicMs: () => steady.monotonicMs(),
    wallMs: () => steady.wallMs() + (2 * nextRandom() - 1) * DAY_MS,
  }
}

/** Returns a clock that advances 10 ms on every read of its wall time and jumps once by `byMs`. */
export function createClockWithOneJump(byMs: number): Clock {
  let nowMs = 0
  return {
    monotonicMs: () => nowMs,
    wallMs: () => (nowMs += 10) + (nowMs > 500 ? byMs : 0),
  }
}

/** A wait that takes more clock reads than this counts as infinite. */
const READINGS_MAX = 1_000

/**
 * Waits by polling the wall clock, as with `Date.now()`, and returns the real elapsed time in
 * milliseconds.
 */
export function waitByWallClock(clock: Clock, { waitMs }: { readonly waitMs: number }): number {
  const untilMs = clock.wallMs() + waitMs
  const startMs = clock.monotonicMs()
  for (let readings = 0; readings < READINGS_MAX; readings += 1) {
    if (clock.wallMs() >= untilMs) return clock.monotonicMs() - startMs
  }
  return Number.POSITIVE_INFINITY
}
