/**
 * An incoming request on a mux connection, as the handler sees it.
 *
 * Most bodies fit in the REQUEST frame. For larger bodies, the stream window is replenished only
 * after the handler starts reading, which keeps rejecting a request cheap.
 *
 * Invariants:
 *   S1. At most one window of the body is buffered before `readBody` is called.
 *   S2. A body that exceeds the reader's limit is rejected and receives no more flow-control
 *       credit.
 *   S3. Reading a body ends no later than the response. A read that is still pending then is
 *       rejected, and its buffers are released.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { IncomingRequest } from '../../base/world/index.ts'
import { throwProtocolError } from './frame.ts'
import type { RequestHead } from './header-codec.ts'
import { ReceiveWindow } from './receive-window.ts'
import type { Connection } from './connection.ts'
import { appendChunk } from './body-buffer.ts'

/** The number of body bytes that the client may send before the handler starts reading. */
export const STREAM_WINDOW = 65_536

const EMPTY = Buffer.alloc(0)

/** The server connection that owns a stream. */
interface StreamOwner {
  readonly connection: Connection
  /** The authenticated name of the client, if any. */
  readonly caller?: string | undefined
  /** Records that the stream holds this many additional bytes. */
  addHeldBytes(bytes: number): void
}

/** A pending `readBody` call. */
interface PendingRead {
  readonly bytesMax: number
  resolve(body: Uint8Array): void
  reject(error: HoldfastError): void
}

/** An incoming request and its buffered body. */
export class Stream implements IncomingRequest {
  readonly stream: number
  readonly method: string
  readonly path: string
  readonly headers: IncomingRequest['headers']
  readonly caller: string | undefined
  /** The bytes that count against the connection's memory limit. */
  heldBytes = 0
  /** The body bytes that were received but not yet consumed. */
  unconsumedBytes = 0
  readonly #owner: StreamOwner
  /** The body, if it arrived in a single frame, as most do. */
  #body: Buffer = EMPTY
  /** The chunks received so far, if the body spans several frames. */
  #chunks: Buffer[] | undefined
  #length = 0
  #isComplete = false
  #isRead = false
  #reader: PendingRead | undefined
  #receiveWindow: ReceiveWindow | undefined
  #abort: AbortController | undefined
  #abortReason: string | undefined

  constructor(stream: number, { method, path, headers }: RequestHead, owner: StreamOwner) {
    this.stream = stream
    this.method = method
    this.path = path
    this.headers = headers
    this.caller = owner.caller
    this.#owner = owner
  }

  /** Created lazily, because an `AbortController` costs more than processing a frame. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController()
      if (this.#abortReason !== undefined) this.#abort.abort(new Error(this.#abortReason))
    }
    return this.#abort.signal
  }

  readonly readBody = (bytesMax: number): Uint8Array | Promise<Uint8Array> => {
    if (this.#isRead) return Promise.reject(malformedError('the body has already been read'))
    this.#isRead = true
    if (this.#length > bytesMax) return Promise.reject(this.#tooLargeError(bytesMax))
    this.#consume(this.unconsumedBytes)
    if (this.#isComplete) return this.#takeBody()
    if (this.#abortReason !== undefined) return Promise.reject(this.#truncatedError())
    return new Promise((resolve, reject) => {
      this.#reader = { bytesMax, resolve, reject }
    })
  }

  /** Appends a chunk of the body. @throws ProtocolError if the client exceeded the window */
  append(chunk: Buffer, isEnd: boolean): void {
    const bytes = chunk.length
    if (this.#isComplete) throwProtocolError(`stream ${this.stream} received data after its end`)
    if (isEnd && this.#chunks === undefined) this.#body = chunk
    else appendChunk((this.#chunks ??= []), chunk)
    this.#length += bytes
    this.unconsumedBytes += bytes
    this.heldBytes += bytes
    this.#owner.addHeldBytes(bytes)
    this.#isComplete = isEnd
    if (!isEnd || this.#receiveWindow !== undefined) this.#recordReceived(bytes)
    const reader = this.#reader
    if (reader === undefined) return
    if (this.#length > reader.bytesMax) {
      this.#reader = undefined
      return reader.reject(this.#tooLargeError(reader.bytesMax))
    }
    this.#consume(bytes)
    if (isEnd) reader.resolve(this.#takeBody())
  }

  /** Aborts the request because the client no longer waits for the response. */
  cancel(reason: string): void {
    this.#abortReason = reason
    this.#abort?.abort(new Error(reason))
    this.finish()
  }

  /** Rejects any pending read. Called when the response has been written or never will be. */
  finish(): void {
    this.#reader?.reject(this.#truncatedError())
    this.#reader = undefined
  }

  #recordReceived(bytes: number): void {
    this.#receiveWindow ??= new ReceiveWindow(STREAM_WINDOW, (credit) => {
      if (!this.#isComplete) this.#owner.connection.sendWindowUpdate(this.stream, credit)
    })
    this.#receiveWindow.receive(bytes)
  }

  #consume(bytes: number): void {
    this.unconsumedBytes -= bytes
    this.#receiveWindow?.consume(bytes)
    this.#owner.connection.receiveWindow.consume(bytes)
  }

  #takeBody(): Buffer {
    const [body, chunks] = [this.#body, this.#chunks]
    this.#body = EMPTY
    this.#chunks = undefined
    return chunks === undefined ? body : Buffer.concat(chunks, this.#length)
  }

  #tooLargeError(bytesMax: number): HoldfastError {
    const detail = `received ${this.#length} bytes, but the limit is ${bytesMax}`
    return new HoldfastError('HF_BODY_TOO_LARGE', { detail })
  }

  #truncatedError(): HoldfastError {
    return malformedError(`the body ended after ${this.#length} bytes`)
  }
}

function malformedError(detail: string): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail })
}
