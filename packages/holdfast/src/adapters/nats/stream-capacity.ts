/**
 * Tracks the remaining capacity of a stream, so that the stream itself never has to reject a
 * message.
 *
 * Each replica decides independently whether a message fits, based on the messages it has removed
 * so far, and replicas can briefly disagree. If one replica stores a message that another rejects,
 * their sequence numbers diverge and later acknowledgements remove the wrong messages. The
 * publisher therefore tracks usage itself and stops while 25% of the limit is still free.
 *
 * Invariants:
 *   R1. Nothing is published while the last known usage exceeds 75% of a limit.
 *   R2. Usage is refreshed once per 1/32 of a limit, or for every message when less capacity
 *       remains.
 *
 * Source: nats-server pull request 7608. Since 2.14, replicas no longer decide independently. On
 * 2.9.10, delivery stopped permanently when three replicas reached a limit of 20 messages under
 * load (test/conformance/nats-replicas.test.ts).
 */
import type { StreamInfo } from '@nats-io/jetstream'

/** The fraction of a limit that may be used. */
const USABLE_RATIO = 0.75

/**
 * The fraction of a limit that may be published between refreshes. It is small because several
 * publishers may do so at once.
 */
const ALLOWANCE_RATIO = 1 / 32

/** The remaining capacity of one stream, as known to one process. */
export class StreamCapacity {
  /** How much may be published before the next refresh. */
  #allowance = { messages: 0, bytes: 0 }
  /** Messages in flight, which the server's reported usage may not include. */
  readonly #inFlight = { messages: 0, bytes: 0 }

  /**
   * Reserves capacity for a message until `release` is called. Returns false if a refresh is needed
   * or, directly after a refresh, if the stream is full.
   */
  tryReserve(bytes: number): boolean {
    if (this.#allowance.messages < 1 || this.#allowance.bytes < bytes) return false
    add(this.#allowance, -1, -bytes)
    add(this.#inFlight, 1, bytes)
    return true
  }

  /** Records that a publish has completed or failed. */
  release(bytes: number): void {
    add(this.#inFlight, -1, -bytes)
  }

  /**
   * Recomputes the allowance from the server's reported usage, for a next message of the given
   * size.
   */
  refresh({ config, state }: Pick<StreamInfo, 'config' | 'state'>, bytes: number): void {
    const { messages, bytes: inFlightBytes } = this.#inFlight
    this.#allowance = {
      messages: computeAllowance(config.max_msgs, state.messages + messages, 1),
      bytes: computeAllowance(config.max_bytes, state.bytes + inFlightBytes, bytes),
    }
  }
}

function add(sum: { messages: number; bytes: number }, messages: number, bytes: number): void {
  sum.messages += messages
  sum.bytes += bytes
}

/** Returns how much may be published before the next refresh. A negative limit means unlimited. */
function computeAllowance(limit: number, used: number, needed: number): number {
  if (limit < 0) return Infinity
  const free = limit * USABLE_RATIO - used
  return free < needed ? 0 : Math.max(needed, Math.min(free, limit * ALLOWANCE_RATIO))
}
