/**
 * How long a request will wait for its turn, behind all who are inside already.
 *
 * Intuition: the queue at the post office. Whoever waits hears how often somebody is called: every five
 * seconds, say, so with twenty ahead it will be a hundred. Nobody has to know how many counters there
 * are, how long a customer takes, or who went home meanwhile.
 *
 * Invariants:
 *   Q1. A sample is the time between two calls while somebody waited: what is slow for all at once is no
 *       queue. Without a sample of the last ten seconds the answer is 0.
 *   Q2. The answer grows with the place, and in proportion to it.
 *   Q3. Who leaves the queue uncalled changes nothing: only who is called is counted.
 *   Q4. Memory is fixed: four numbers.
 *   Q5. There is a pace only while `SAMPLES_MIN` more waited than did not. Who waited behind one slow
 *       transaction is no queue, and a queue that is gone is forgotten with as many calls as it had.
 *
 * Source: Little's law. Rejected: the wait divided by the place (those who left uncalled make it too
 * short); the waits of the past as an estimate of the next (they are as old as the queue is long, so that
 * a jump in the load is refused too late and its end too long).
 */

/** A pace is remembered for so long, in ms: past the pause that follows an overload. */
const FRESH_MS = 10_000

/** A shorter wait, in ms, is not a queue. */
const QUEUED_MS = 5

/** Behind one slow transaction waits one, or two. */
const SAMPLES_MIN = 3

/** About so many calls count: more than a pool of sessions calls in one moment. */
const CALLS = 32

/** One request whose turn it is. */
export interface Called {
  readonly waitedMs: number
  readonly nowMs: number
}

/** The pace at which one service instance works its queue off. */
export class QueueTime {
  /** From one call to the next, in the mean. */
  #paceMs = 0
  #samples = 0
  #calledAtMs = Number.NEGATIVE_INFINITY
  #learntAtMs = Number.NEGATIVE_INFINITY

  /** It is the turn of a request. */
  learn({ waitedMs, nowMs }: Called): void {
    const sinceMs = nowMs - this.#calledAtMs
    this.#calledAtMs = nowMs
    if (waitedMs < QUEUED_MS) {
      this.#samples = Math.max(0, this.#samples - 1)
      return
    }
    if (nowMs - this.#learntAtMs > FRESH_MS) this.#samples = 0
    this.#samples = Math.min(CALLS, this.#samples + 1)
    // Before it began to wait, nobody was called because nobody was there.
    this.#paceMs += (Math.min(sinceMs, waitedMs) - this.#paceMs) / this.#samples
    this.#learntAtMs = nowMs
  }

  /** How long somebody with so many ahead waits in the mean, in ms; 0 while nobody queued. */
  expectedMs(ahead: number, nowMs: number): number {
    const isKnown = this.#samples >= SAMPLES_MIN && nowMs - this.#learntAtMs <= FRESH_MS
    return isKnown ? ahead * this.#paceMs : 0
  }
}
