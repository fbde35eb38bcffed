/**
 * Hybrid logical clock (HLC): timestamps that stay close to wall-clock time and respect causality.
 *
 * Wall clocks differ between machines and can move backward. Each process therefore tracks the
 * latest timestamp that it has issued or received, and increments a counter while its own wall
 * clock is behind. An effect then always has a later timestamp than its cause.
 *
 * Use these timestamps for IDs, traces and display order. Do not use them for leases (use the
 * database clock), for message order (use the outbox sequence), or to decide which write was last.
 * No clock can order concurrent writes.
 *
 * Invariants:
 *   timestamps-increase: Each timestamp from `tick` or `receive` is greater than all earlier ones, unless the wall
 *     clock was set back by more than `driftMsMax`.
 *   receive-exceeds-received-timestamp: The result of `receive` is greater than the received timestamp.
 *   clock-drift-is-bounded: A timestamp is at most `driftMsMax` ahead of the wall clock. Received timestamps further
 *     ahead are rejected, so that one faulty clock cannot advance all others. A faulty clock resets once it is
 *     corrected, because peers would otherwise keep rejecting it until real time caught up.
 *
 * Source: Kulkarni, Demirbas et al., "Logical Physical Clocks" (OPODIS 2014). The rejection follows
 * CockroachDB's `hlc.UpdateAndCheckMaxOffset`.
 */
import { HoldfastError } from '../errors/error.ts'
import type { Clock, Random } from '../world/world.ts'

/** An HLC timestamp: milliseconds since the Unix epoch, and a counter within that millisecond. */
export interface HlcTimestamp {
  /** Below 2^48. */
  readonly ms: number
  /** Below 2^16. */
  readonly count: number
}

/**
 * How far ahead a received timestamp may be, in ms. This exceeds typical NTP offsets and manual
 * adjustments, but keeps the time in an ID meaningful.
 */
const DRIFT_MS_MAX = 60_000

const COUNT_MAX = 0xffff

const ZERO: HlcTimestamp = { ms: 0, count: 0 }

/**
 * The hybrid logical clock of one process (Kulkarni, Demirbas et al., 2014). Its timestamps stay
 * close to wall time, and are later than every timestamp that it has issued or received.
 *
 * `wall.wallMs` returns the milliseconds since the Unix epoch. `driftMsMax` is how far ahead of it a
 * timestamp may be, and defaults to 60,000.
 *
 * @experimental This API can change in any minor version.
 * @example
 * const clock = new HybridClock({ wallMs: () => Date.now() })
 * const text = formatHlc(clock.tick())
 */
export class HybridClock {
  readonly #wall: Pick<Clock, 'wallMs'>
  readonly #driftMsMax: number
  #last: HlcTimestamp = ZERO

  constructor(wall: Pick<Clock, 'wallMs'>, driftMsMax: number = DRIFT_MS_MAX) {
    this.#wall = wall
    this.#driftMsMax = driftMsMax
  }

  /** Returns the timestamp for a local event. */
  tick(): HlcTimestamp {
    return this.#advance(this.#latest())
  }

  /**
   * Merges a timestamp from another process and returns the timestamp of its receipt.
   *
   * @throws HF_CLOCK_SKEW (effect none) if the timestamp is more than `driftMsMax` ahead.
   * @throws RangeError if it is not a timestamp. Use `parseHlc` for untrusted input.
   */
  receive(timestamp: HlcTimestamp): HlcTimestamp {
    if (!isTimestamp(timestamp))
      throw new RangeError('An HLC timestamp needs integers: ms from 0, and count from 0 to 65535.')
    const aheadMs = timestamp.ms - this.#wallMs()
    if (aheadMs > this.#driftMsMax) throw createSkewError(aheadMs, this.#driftMsMax)
    const latest = this.#latest()
    return this.#advance(compareHlc(timestamp, latest) > 0 ? timestamp : latest)
  }

  /** Returns the last timestamp, unless it was issued while the wall clock was too far ahead. */
  #latest(): HlcTimestamp {
    return this.#last.ms - this.#wallMs() > this.#driftMsMax ? ZERO : this.#last
  }

  /** Issues the next timestamp that is after `latest` and not before the wall clock. */
  #advance(latest: HlcTimestamp): HlcTimestamp {
    const wallMs = this.#wallMs()
    this.#last = wallMs > latest.ms ? { ms: wallMs, count: 0 } : successor(latest)
    return this.#last
  }

  #wallMs(): number {
    return Math.max(0, Math.floor(this.#wall.wallMs()))
  }
}

/** Returns the hybrid clock associated with a wall clock, creating it on first use. */
export function getHybridClock(wall: Clock): HybridClock {
  const known = clocks.get(wall)
  if (known !== undefined) return known
  const fresh = new HybridClock(wall)
  clocks.set(wall, fresh)
  return fresh
}

// Services in one process share a wall clock, and therefore share a hybrid clock.
const clocks = new WeakMap<Clock, HybridClock>()

function isTimestamp({ ms, count }: HlcTimestamp): boolean {
  return (
    Number.isInteger(ms) && ms >= 0 && Number.isInteger(count) && count >= 0 && count <= COUNT_MAX
  )
}

function successor({ ms, count }: HlcTimestamp): HlcTimestamp {
  return count < COUNT_MAX ? { ms, count: count + 1 } : { ms: ms + 1, count: 0 }
}

/**
 * Returns a negative number if `left` is earlier, a positive number if it is later, and 0 if they
 * are equal.
 *
 * @experimental This API can change in any minor version.
 */
export function compareHlc(left: HlcTimestamp, right: HlcTimestamp): number {
  return left.ms - right.ms || left.count - right.count
}

/**
 * Formats a timestamp as 16 hexadecimal digits, which sort in timestamp order.
 *
 * @experimental This API can change in any minor version.
 */
export function formatHlc({ ms, count }: HlcTimestamp): string {
  return ms.toString(16).padStart(12, '0') + count.toString(16).padStart(4, '0')
}

/**
 * Parses the output of `formatHlc`. Returns `undefined` for any other text.
 *
 * @experimental This API can change in any minor version.
 */
export function parseHlc(text: string): HlcTimestamp | undefined {
  if (!/^[0-9a-f]{16}$/.test(text)) return undefined
  return { ms: Number.parseInt(text.slice(0, 12), 16), count: Number.parseInt(text.slice(12), 16) }
}

/**
 * Creates a UUID whose text sorts in timestamp order.
 *
 * @see RFC 9562, section 5.7 (UUID version 7). The layout is 48 bits of milliseconds, the counter
 *   in the 12 bits after the version and the 4 bits after the variant (section 6.2, method 1), and
 *   58 random bits.
 */
export function createHlcUuid({ ms, count }: HlcTimestamp, random: Random): string {
  const tail = random.bytes(8)
  tail[0] = 0x80 | ((count & 0xf) << 2) | ((tail[0] ?? 0) & 0x3)
  const hex = Array.from(tail, (byte) => byte.toString(16).padStart(2, '0')).join('')
  const time = ms.toString(16).padStart(12, '0')
  const middle = (0x7000 | (count >>> 4)).toString(16)
  return `${time.slice(0, 8)}-${time.slice(8)}-${middle}-${hex.slice(0, 4)}-${hex.slice(4)}`
}

function createSkewError(aheadMs: number, limitMs: number): HoldfastError {
  return new HoldfastError('HF_CLOCK_SKEW', {
    detail: `The sender's clock is ${Math.ceil(aheadMs)} ms ahead of this host's clock. The limit is ${limitMs} ms.`,
  })
}
