/**
 * Estimates how long a new request will wait behind the requests that are already admitted.
 *
 * The estimate is the average interval between dequeues, multiplied by the number of requests
 * ahead. It does not depend on the number of workers, the service time, or how many requests
 * abandon the queue.
 *
 * Invariants:
 *   samples-measure-dequeue-gaps: A sample is the time between two dequeues while a request was waiting, so concurrent
 *     slow requests do not count as queueing. Without a sample in the last ten seconds, the estimate is 0.
 *   estimate-follows-queue-position: The estimate is proportional to the position in the queue.
 *   only-dequeued-requests-count: Only dequeued requests are counted. Requests that abandon the queue have no effect.
 *   queue-delay-memory-is-fixed: Memory is fixed: four numbers.
 *   estimate-needs-a-standing-queue: There is an estimate only while requests that waited outnumber those that did not
 *     by `SAMPLES_MIN`. Waiting behind one slow transaction is not a queue, and a drained queue is forgotten after as
 *     many requests as it had.
 *
 * Source: Little's law.
 *
 * Rejected alternatives: dividing the wait by the position (abandoned requests make the result too
 * low); and predicting from past waits (they lag by the length of the queue, so shedding would
 * start and end too late).
 */

/** How long a sample remains valid, in ms. It outlasts the lull that follows an overload. */
const FRESH_MS = 10_000

/** Waits shorter than this, in ms, do not count as queueing. */
const QUEUED_MS = 5

/** One slow transaction typically delays only one or two requests. */
const SAMPLES_MIN = 3

/**
 * The approximate number of samples averaged. It exceeds the number that a connection pool dequeues
 * at once.
 */
const SAMPLES_MAX = 32

/** The wait of one request, reported when it is dequeued. */
export interface DequeueSample {
  readonly waitedMs: number
  readonly nowMs: number
}

/** Tracks the rate at which one service instance drains its queue. */
export class QueueDelayEstimator {
  /** The average time between dequeues. */
  #intervalMs = 0
  #samples = 0
  #dequeuedAtMs = Number.NEGATIVE_INFINITY
  #sampledAtMs = Number.NEGATIVE_INFINITY

  /** Records that a request was dequeued. */
  record({ waitedMs, nowMs }: DequeueSample): void {
    const sinceMs = nowMs - this.#dequeuedAtMs
    this.#dequeuedAtMs = nowMs
    if (waitedMs < QUEUED_MS) {
      this.#samples = Math.max(0, this.#samples - 1)
      return
    }
    if (nowMs - this.#sampledAtMs > FRESH_MS) this.#samples = 0
    this.#samples = Math.min(SAMPLES_MAX, this.#samples + 1)
    // The sample is capped at this request's wait, because the queue may have been empty before the
    // request arrived.
    this.#intervalMs += (Math.min(sinceMs, waitedMs) - this.#intervalMs) / this.#samples
    this.#sampledAtMs = nowMs
  }

  /**
   * Returns the expected wait in ms behind `ahead` requests, or 0 if there was no recent queueing.
   */
  expectedMs(ahead: number, nowMs: number): number {
    const isKnown = this.#samples >= SAMPLES_MIN && nowMs - this.#sampledAtMs <= FRESH_MS
    return isKnown ? ahead * this.#intervalMs : 0
  }
}
