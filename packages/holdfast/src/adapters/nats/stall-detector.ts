/**
 * Notices a consumer that stands still: messages wait for it, and it hands none of them out.
 *
 * Intuition: after a change of leader some servers take a message for delivered that never was, or for open
 * that was done long ago. With one open message at a time, that is the end of a partition. From outside it
 * looks like a quiet one, so that whoever hears nothing for long has to ask twice: if messages wait and
 * nothing was handed out to anybody in between, the consumer is not coming back. Where others follow, it is
 * noticed at once (`consumer-health.ts`).
 *
 * Invariants:
 *   Q1. A consumer that handed out anything within `STILL_MS`, to whichever process, does not stand still.
 *   Q2. Who hears nothing asks once in `STILL_MS`.
 *
 * Source: nats-server, pull requests 6387, 6469 (in 2.10.26 and later) and 7984.
 */

/** Longer than any message is open without a sign of life, or rests before it is tried again, in ms. */
const STILL_MS = 60_000

/** The longest that a message rests before it is handed out again, in ms. */
export const REST_MS_MAX = 30_000

/** What the server says of a consumer. */
interface Look {
  /** Messages of its partition that nobody has acknowledged. */
  readonly waiting: number
  /** How often it has handed out anything, ever. */
  readonly deliveries: number
}

/** Watches one partition, as one process sees it. */
export class Standstill {
  #quietSinceMs: number
  #before: number | undefined

  constructor(nowMs: number) {
    this.#quietSinceMs = nowMs
  }

  /** A message arrived here. */
  arrived(nowMs: number): void {
    this.#quietSinceMs = nowMs
    this.#before = undefined
  }

  /** True if nothing has arrived for so long that the server should be asked why. */
  isDue(nowMs: number): boolean {
    return nowMs - this.#quietSinceMs >= STILL_MS
  }

  /** Takes in what the server said; true if the consumer stands still. */
  looked({ waiting, deliveries }: Look, nowMs: number): boolean {
    const isStill = waiting > 0 && deliveries === this.#before
    this.#quietSinceMs = nowMs
    this.#before = waiting > 0 && !isStill ? deliveries : undefined
    return isStill
  }
}
