/**
 * Parses a byte stream into frames, regardless of chunk boundaries.
 *
 * Most frames fit within one chunk and are read in place. A frame that spans chunks is copied into
 * a buffer of exactly its size.
 *
 * Invariants:
 *   R1. The same bytes produce the same frames, however they are split into chunks.
 *   R2. At most one frame is buffered between chunks.
 *   R3. A frame that declares more than `PAYLOAD_BYTES_MAX` is a protocol error before its payload
 *       is buffered.
 */
import { FRAME_HEADER_BYTES, PAYLOAD_BYTES_MAX, throwProtocolError } from './frame.ts'

/**
 * A parsed frame, whose payload is the range `[from, to)` of `bytes`. The reader reuses this object
 * for the next frame, so the callback must not retain it.
 */
export interface Frame {
  readonly type: number
  readonly stream: number
  readonly bytes: Buffer
  readonly from: number
  readonly to: number
}

const EMPTY: Buffer = Buffer.alloc(0)

/** Calls `onFrame` for each frame, in order. An error thrown by the callback stops the read. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void
  /**
   * A frame that spans chunks. The buffer is the size of a header until the frame's length is
   * known.
   */
  #partial = EMPTY
  #bufferedBytes = 0
  #isStopped = false
  readonly #frame = { type: 0, stream: 0, bytes: EMPTY, from: 0, to: 0 }

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame
  }

  /** True if a frame has been partially received. */
  get isWithinFrame(): boolean {
    return this.#bufferedBytes > 0
  }

  /** Stops reading, even if the current chunk contains more frames. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Emits up to `framesMax` frames that end in this chunk and returns the number of bytes consumed.
   * The caller must pass any remaining bytes to the next call.
   *
   * @throws ProtocolError, or any error thrown by `onFrame`.
   */
  read(chunk: Buffer, framesMax: number = Infinity): number {
    let at = this.#bufferedBytes > 0 ? this.#continuePartial(chunk) : 0
    for (let emitted = at > 0 ? 1 : 0; !this.#isStopped; emitted += 1) {
      const hasHeader = chunk.length - at >= FRAME_HEADER_BYTES
      const end = hasHeader ? at + frameBytes(chunk, at) : Infinity
      if (end > chunk.length) break
      if (emitted === framesMax) return at
      this.#emit(chunk, at, end)
      at = end
    }
    if (at < chunk.length && !this.#isStopped) this.#startPartial(chunk, at)
    return chunk.length
  }

  /** Appends the missing bytes to the partial frame and returns the offset after them. */
  #continuePartial(chunk: Buffer): number {
    let at = this.#fill(chunk, 0)
    if (this.#bufferedBytes === FRAME_HEADER_BYTES && this.#partial.length === FRAME_HEADER_BYTES) {
      const fullFrame = Buffer.allocUnsafe(frameBytes(this.#partial, 0))
      this.#partial.copy(fullFrame)
      this.#partial = fullFrame
      at = this.#fill(chunk, at)
    }
    if (this.#bufferedBytes < this.#partial.length || this.#bufferedBytes < FRAME_HEADER_BYTES)
      return at
    this.#bufferedBytes = 0
    this.#emit(this.#partial, 0, this.#partial.length)
    return at
  }

  /**
   * Buffers the start of a frame. Allocates the whole frame if its length is known, and otherwise
   * only the header.
   */
  #startPartial(chunk: Buffer, at: number): void {
    const hasHeader = chunk.length - at >= FRAME_HEADER_BYTES
    this.#partial = Buffer.allocUnsafe(hasHeader ? frameBytes(chunk, at) : FRAME_HEADER_BYTES)
    this.#fill(chunk, at)
  }

  #fill(chunk: Buffer, at: number): number {
    const copied = chunk.copy(this.#partial, this.#bufferedBytes, at)
    this.#bufferedBytes += copied
    return at + copied
  }

  #emit(bytes: Buffer, at: number, to: number): void {
    const frame = this.#frame
    frame.type = bytes[at + 3] ?? 0
    frame.stream = bytes.readUInt32BE(at + 4)
    frame.bytes = bytes
    frame.from = at + FRAME_HEADER_BYTES
    frame.to = to
    this.#onFrame(frame)
  }
}

/** Returns the length of the frame that starts at `at`, including its header. */
function frameBytes(bytes: Buffer, at: number): number {
  const payload = bytes.readUIntBE(at, 3)
  if (payload > PAYLOAD_BYTES_MAX)
    throwProtocolError(`frame declares ${payload} bytes, but the limit is ${PAYLOAD_BYTES_MAX}`)
  return FRAME_HEADER_BYTES + payload
}
