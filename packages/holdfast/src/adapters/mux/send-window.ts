/**
 * The sending half of flow control, which queues outgoing bodies.
 *
 * Most bodies fit in the same frame as their head and are never queued. Larger bodies are sent
 * round-robin, one chunk at a time, as far as the stream window, the connection window and the
 * transport allow. A large body therefore does not block other streams.
 *
 * Invariants:
 *   B1. No more bytes are sent than the peer granted, per stream and per connection.
 *   B2. No DATA frame is written until the head has been flushed, so that a call can be retracted
 *       completely.
 *   B3. Regardless of the credit granted, the writer's buffer exceeds `bufferedBytesMax` by at most
 *       one chunk.
 */
import { CHUNK_BYTES_MAX, frame, UINT31_MAX, throwProtocolError } from './frame.ts'
import type { FrameWriter } from './frame-writer.ts'

interface QueuedBody {
  readonly stream: number
  /** The position of the frame that contains the head. */
  readonly position: number
  readonly body: Uint8Array
  sentBytes: number
  credit: number
}

/** Tracks flow-control credit and the outgoing bodies of one connection. */
export class SendWindow {
  readonly #writer: FrameWriter
  readonly #bufferedBytesMax: number
  readonly #queue = new Map<number, QueuedBody>()
  #heldBytes = 0
  #streamWindow = 0
  #credit = 0

  constructor(writer: FrameWriter, bufferedBytesMax: number) {
    this.#writer = writer
    this.#bufferedBytesMax = bufferedBytesMax
  }

  /** The number of queued bodies. */
  get size(): number {
    return this.#queue.size
  }

  /** The total size of the queued bodies. Each counts in full until its last byte is written. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Sets the initial window sizes from the peer's SETTINGS frame. */
  initialize(streamWindow: number, connectionWindow: number): void {
    this.#streamWindow = streamWindow
    this.#credit = connectionWindow
  }

  /**
   * Returns how many body bytes may share a frame with the head, and deducts them from the credit.
   */
  reserveFirstChunk(body: Uint8Array): number {
    if (this.#isFull) return 0
    const bytes = Math.min(body.length, CHUNK_BYTES_MAX, this.#streamWindow, this.#credit)
    this.#credit -= bytes
    return bytes
  }

  /**
   * Queues the rest of a body. It is sent after the head at `position` has been flushed, as credit
   * allows.
   */
  enqueue(pending: Pick<QueuedBody, 'stream' | 'position' | 'body' | 'sentBytes'>): void {
    const credit = this.#streamWindow - pending.sentBytes
    this.#queue.set(pending.stream, { ...pending, credit })
    this.#heldBytes += pending.body.length
  }

  /** Stops sending the body of this stream. */
  stop(stream: number): void {
    const queued = this.#queue.get(stream)
    if (queued === undefined) return
    this.#heldBytes -= queued.body.length
    this.#queue.delete(stream)
  }

  /** Restores the credit for bytes that were reserved but not sent. */
  refund(bytes: number): void {
    this.#credit += bytes
  }

  /**
   * Adds credit from a WINDOW_UPDATE frame.
   *
   * @throws ProtocolError if the increment is 0 or the window overflows.
   */
  addCredit(stream: number, bytes: number): void {
    if (bytes === 0) throwProtocolError('WINDOW_UPDATE must not grant 0 bytes')
    if (stream === 0) {
      this.#credit += bytes
      if (this.#credit > UINT31_MAX) throwProtocolError('connection window exceeds its limit')
    } else {
      const queued = this.#queue.get(stream)
      if (queued !== undefined) queued.credit += bytes
      if (queued !== undefined && queued.credit > UINT31_MAX)
        throwProtocolError('stream window exceeds its limit')
    }
    this.pump()
  }

  /**
   * Sends as much as the windows allow. After each chunk, an unfinished body moves to the back of
   * the queue.
   */
  pump(): void {
    for (const queued of this.#queue.values()) {
      if (this.#credit === 0 || this.#isFull) return
      if (queued.credit > 0 && !this.#writer.isBuffered(queued.position)) this.#sendChunk(queued)
    }
  }

  get #isFull(): boolean {
    return this.#writer.bufferedBytes >= this.#bufferedBytesMax
  }

  #sendChunk(queued: QueuedBody): void {
    const { stream, body, sentBytes, credit } = queued
    const bytes = Math.min(body.length - sentBytes, CHUNK_BYTES_MAX, credit, this.#credit)
    const isLast = sentBytes + bytes === body.length
    const at = this.#writer.begin(isLast ? frame.data | frame.end : frame.data, stream, bytes)
    this.#writer.slab.set(body.subarray(sentBytes, sentBytes + bytes), at)
    queued.sentBytes += bytes
    queued.credit -= bytes
    this.#credit -= bytes
    this.#queue.delete(stream)
    if (isLast) this.#heldBytes -= body.length
    else this.#queue.set(stream, queued)
  }
}
