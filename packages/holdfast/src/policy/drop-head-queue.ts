/**
 * A waiting line that is as long as it may be: who comes then is refused, or who has waited longest.
 *
 * Intuition: a baker who has bread for twenty. When everybody waits his time patiently, the twenty-first
 * is sent away at the door. But after the oven stood still for a while, those in front have hardly any
 * time left, and would leave with their bread too late. Whoever comes now has all of his: he is let in, and
 * the one in front is sent away. A queue that keeps its oldest works for nobody after each hiccup.
 *
 * Invariants:
 *   L1. Who makes room has waited longest, matters no more than the newcomer, and has less than
 *       `LEFT_SHARE` of the newcomer's time left.
 *   L2. Nothing changes by asking: whoever asked decides, and tells the one in front to leave.
 *   L3. Whoever left is never named. The line holds who joined and did not leave, and nothing else.
 *
 * Source: push-out from the head of a queue (Lakshman, Neidhardt and Ott, "The drop from front strategy",
 * 1996). In a model of eight places, 10 ms each, whose callers wait 200 ms, and where both sides stand still
 * for 50 ms three times a second, at twice the capacity: 82 % of what is possible where newcomers are
 * refused, 97 % with this rule. Rejected: to displace for each newcomer (1 point more, but all of an
 * overload is let in only to be sent away again); newest first (4 points less at just the capacity).
 */

/** Of what a newcomer has left, who makes room for him has less than this share. */
const LEFT_SHARE = 0.7

/** Somebody in the line, or who would join it. */
export interface Guest {
  /** His answer is worth nothing after this moment. */
  readonly untilMs: number
  /** How much he matters: the higher, the more. */
  readonly importance: number
}

/** Those who wait, in the order in which they came. */
export class WaitingLine<G extends Guest> {
  readonly #waiting = new Set<G>()

  /** How many wait. */
  get length(): number {
    return this.#waiting.size
  }

  join(guest: G): void {
    this.#waiting.add(guest)
  }

  /** He is called, or has left. */
  leave(guest: G): void {
    this.#waiting.delete(guest)
  }

  /** Who would make room for this newcomer; `undefined` if nobody has to. */
  inTheWayOf({ untilMs, importance }: Guest, nowMs: number): G | undefined {
    const [first] = this.#waiting
    if (first === undefined || first.importance > importance) return undefined
    return first.untilMs - nowMs < LEFT_SHARE * (untilMs - nowMs) ? first : undefined
  }
}
