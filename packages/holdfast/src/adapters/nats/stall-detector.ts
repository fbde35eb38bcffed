/**
 * Detects a stalled JetStream consumer, which has pending messages but delivers none of them.
 *
 * After a leader change, some server versions treat a message as delivered when it was not, or as
 * unacknowledged when it was acknowledged long ago. Since only one message may be unacknowledged at
 * a time, this blocks the partition permanently. A stalled partition looks like an idle one, so
 * detection takes two checks: if messages are pending and no process received any in between, the
 * consumer will not recover. A consumer that skips a message and delivers later ones is detected
 * immediately by `consumer-health.ts`.
 *
 * Invariants:
 *   Q1. A consumer that delivered a message to any process within `CHECK_INTERVAL_MS` is not
 *       stalled.
 *   Q2. A process that receives nothing queries the server once per `CHECK_INTERVAL_MS`.
 *
 * Source: nats-server pull requests 6387, 6469 (in 2.10.26 and later) and 7984.
 */

/**
 * The interval between checks. It exceeds both the acknowledgement timeout and the longest
 * redelivery delay.
 */
const CHECK_INTERVAL_MS = 60_000

/** The longest delay before a message is redelivered. */
export const REDELIVERY_DELAY_MS_MAX = 30_000

/** The state of a consumer as reported by the server. */
interface ConsumerSample {
  /** The number of unacknowledged messages in the partition. */
  readonly pending: number
  /** The total number of deliveries since the consumer was created. */
  readonly deliveries: number
}

/** Detects a stall in one partition, from the point of view of one process. */
export class StallDetector {
  #idleSinceMs: number
  #previousDeliveries: number | undefined

  constructor(nowMs: number) {
    this.#idleSinceMs = nowMs
  }

  /** Records that this process received a message. */
  recordDelivery(nowMs: number): void {
    this.#idleSinceMs = nowMs
    this.#previousDeliveries = undefined
  }

  /** Returns true if the partition has been idle long enough to check the consumer's state. */
  isCheckDue(nowMs: number): boolean {
    return nowMs - this.#idleSinceMs >= CHECK_INTERVAL_MS
  }

  /** Records the state reported by the server, and returns true if the consumer is stalled. */
  check({ pending, deliveries }: ConsumerSample, nowMs: number): boolean {
    const isStalled = pending > 0 && deliveries === this.#previousDeliveries
    this.#idleSinceMs = nowMs
    this.#previousDeliveries = pending > 0 && !isStalled ? deliveries : undefined
    return isStalled
  }
}
