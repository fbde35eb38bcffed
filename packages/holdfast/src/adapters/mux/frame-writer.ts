/**
 * Serializes frames and writes them in one batch at the end of each event-loop iteration. A frame
 * can be retracted until it is flushed.
 *
 * A write to a socket costs more than processing a request, so all frames from one iteration are
 * packed into one large buffer (a slab) and passed to the transport in a single write. Slab memory
 * is never reused, so buffers that the transport still holds do not change.
 *
 * Invariants:
 *   W1. Bytes that were not passed to the transport were not sent, so `isBuffered` is exact.
 *   W2. Nothing is written while the transport applies backpressure. `bufferedBytes` counts the
 *       pending bytes, and the caller is responsible for bounding it.
 */
import { assert } from '../../base/errors/index.ts'
import { FRAME_HEADER_BYTES, frame, PAYLOAD_BYTES_MAX } from './frame.ts'

/**
 * Writes bytes to the transport. A result of `false` means that the writer must wait for `onDrain`.
 */
export type WriteBytes = (bytes: Buffer) => boolean

/** The size of a slab, which fits about a hundred small frames. */
const SLAB_BYTES = 65_536

/** The part of a full slab that has not been flushed. */
interface Segment {
  readonly bytes: Buffer
  /** The position of its first byte, counted from the start of the connection. */
  readonly position: number
}

/** Buffers outgoing frames and flushes them to the transport. */
export class FrameWriter {
  readonly #write: WriteBytes
  readonly #atEndOfTick: (run: () => void) => void
  readonly #segments: Segment[] = []
  #slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
  /**
   * `#from` is the first byte of the slab that has not been flushed, and `#at` is the first free
   * byte.
   */
  #from = 0
  #at = 0
  #writtenBytes = 0
  #sentBytes = 0
  #isScheduled = false
  #isBlocked = false

  constructor(write: WriteBytes, atEndOfTick: (run: () => void) => void) {
    this.#write = write
    this.#atEndOfTick = atEndOfTick
  }

  /** The buffer that holds the payload of the most recently started frame. */
  get slab(): Buffer {
    return this.#slab
  }

  /** The number of bytes that have not been passed to the transport. */
  get bufferedBytes(): number {
    return this.#writtenBytes - this.#sentBytes
  }

  /** The position of the next frame, which identifies it in `isBuffered` and `retract`. */
  get position(): number {
    return this.#writtenBytes
  }

  /** Returns true if no byte of the frame at this position has been passed to the transport. */
  isBuffered(position: number): boolean {
    return position >= this.#sentBytes
  }

  /** Turns a buffered frame into padding. Returns false if the frame was already sent. */
  retract(position: number): boolean {
    if (!this.isBuffered(position)) return false
    const segment = this.#segments.find(
      (each) => position >= each.position && position < each.position + each.bytes.length,
    )
    const bytes = segment?.bytes ?? this.#slab
    const begin =
      segment === undefined
        ? this.#at - (this.#writtenBytes - position)
        : position - segment.position
    bytes[begin + 3] = frame.padding
    return true
  }

  /**
   * Starts a frame and returns the offset of its payload in `slab`. The caller must write the
   * payload immediately.
   */
  begin(type: number, stream: number, payloadBytes: number): number {
    assert(payloadBytes <= PAYLOAD_BYTES_MAX, 'F1: frame payload must not exceed PAYLOAD_BYTES_MAX')
    const bytes = FRAME_HEADER_BYTES + payloadBytes
    if (this.#slab.length - this.#at < bytes) this.#allocateSlab()
    const begin = this.#at
    this.#slab.writeUIntBE(payloadBytes, begin, 3)
    this.#slab[begin + 3] = type
    this.#slab.writeUInt32BE(stream, begin + 4)
    this.#at += bytes
    this.#writtenBytes += bytes
    if (!this.#isScheduled) {
      this.#isScheduled = true
      this.#atEndOfTick(this.#onEndOfTick)
    }
    return begin + FRAME_HEADER_BYTES
  }

  /** Passes buffered bytes to the transport until it applies backpressure. */
  flush(): void {
    while (!this.#isBlocked) {
      const segment = this.#segments.shift()
      if (segment === undefined) break
      this.#send(segment.bytes)
    }
    if (this.#isBlocked || this.#at === this.#from) return
    const bytes = this.#slab.subarray(this.#from, this.#at)
    this.#from = this.#at
    this.#send(bytes)
  }

  /** Resumes flushing after backpressure ends. */
  onDrain(): void {
    this.#isBlocked = false
    this.flush()
  }

  readonly #onEndOfTick = (): void => {
    this.#isScheduled = false
    this.flush()
  }

  #send(bytes: Buffer): void {
    this.#sentBytes += bytes.length
    this.#isBlocked = !this.#write(bytes)
  }

  #allocateSlab(): void {
    if (this.#at > this.#from) {
      const bytes = this.#slab.subarray(this.#from, this.#at)
      this.#segments.push({ bytes, position: this.#writtenBytes - bytes.length })
    }
    this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
    this.#from = 0
    this.#at = 0
  }
}
