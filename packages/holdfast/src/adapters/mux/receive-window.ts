/**
 * The receiving half of flow control, which tracks how much the peer may still send.
 *
 * Invariants:
 *   I1. Unconsumed bytes never exceed the window. Sending more is a protocol error.
 *   I2. Credit is granted only for consumed bytes, so buffered data never exceeds the window.
 *   I3. Credit is granted at least half a window at a time, so a small call needs no WINDOW_UPDATE
 *       of its own.
 */
import { throwProtocolError } from './frame.ts'

/** The receive window of one stream or connection. */
export class ReceiveWindow {
  readonly #window: number
  readonly #grant: (bytes: number) => void
  /**
   * The bytes received since credit was last granted for them, and how many of those were consumed.
   */
  #outstandingBytes = 0
  #consumedBytes = 0

  constructor(window: number, grant: (bytes: number) => void) {
    this.#window = window
    this.#grant = grant
  }

  /** Records received bytes. @throws ProtocolError if they exceed the window */
  receive(bytes: number): void {
    this.#outstandingBytes += bytes
    if (this.#outstandingBytes > this.#window)
      throwProtocolError(
        `${this.#outstandingBytes} bytes are in flight, but the window is ${this.#window}`,
      )
  }

  /**
   * Records that bytes were read or discarded, and grants credit once they reach half the window.
   */
  consume(bytes: number): void {
    this.#consumedBytes += bytes
    if (this.#consumedBytes * 2 < this.#window) return
    this.#outstandingBytes -= this.#consumedBytes
    this.#grant(this.#consumedBytes)
    this.#consumedBytes = 0
  }
}
