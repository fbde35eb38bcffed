/**
 * How much may still be put into a stream, so that the stream itself never has to refuse.
 *
 * Intuition: each replica of a stream decides alone whether one more message fits, by what it has itself thrown
 * away so far, and that differs from one to the next for moments. Where one keeps what another refuses, all that
 * follows has other numbers there, and an acknowledgement removes the wrong message. So whoever puts counts, and
 * stops while a quarter of the bound is still free.
 *
 * Invariants:
 *   R1. Nothing is put while the stream holds more than three quarters of a bound, as it was last asked.
 *   R2. It is asked once for each thirty-second part of a bound, or for each parcel where there is less room.
 *
 * Source: nats-server, pull request 7608: since 2.14 no replica decides for itself. On 2.9.10 a bound of 20 messages
 * that three replicas reached under load ended all deliveries for good (test/conformance/nats-replicas.test.ts).
 */
import type { StreamInfo } from '@nats-io/jetstream'

/** The part of a bound that is used. */
const USED = 0.75

/** The part of a bound that is put without a new question: a few emitters may do so at once. */
const UNASKED = 1 / 32

/** The room of one stream, as one process knows it. */
export class Room {
  /** What may be put until the next question. */
  #unasked = { messages: 0, bytes: 0 }
  /** What is on its way, and so may be missing in what the server says. */
  readonly #flying = { messages: 0, bytes: 0 }

  /** Counts a parcel until it has `landed`; false if the stream must be asked first, or, just asked, has no room. */
  takes(bytes: number): boolean {
    if (this.#unasked.messages < 1 || this.#unasked.bytes < bytes) return false
    add(this.#unasked, -1, -bytes)
    add(this.#flying, 1, bytes)
    return true
  }

  /** The server has answered for a parcel, or never will. */
  landed(bytes: number): void {
    add(this.#flying, -1, -bytes)
  }

  /** Takes in what the server says, for a parcel of so many bytes. */
  looked({ config, state }: Pick<StreamInfo, 'config' | 'state'>, bytes: number): void {
    const { messages, bytes: flying } = this.#flying
    this.#unasked = {
      messages: unasked(config.max_msgs, state.messages + messages, 1),
      bytes: unasked(config.max_bytes, state.bytes + flying, bytes),
    }
  }
}

function add(sum: { messages: number; bytes: number }, messages: number, bytes: number): void {
  sum.messages += messages
  sum.bytes += bytes
}

/** What may be put until the next question; a bound below zero is none. */
function unasked(bound: number, present: number, needed: number): number {
  if (bound < 0) return Infinity
  const room = bound * USED - present
  return room < needed ? 0 : Math.max(needed, Math.min(room, bound * UNASKED))
}
