/**
 * The client side of a mux connection, which sends requests and receives responses.
 *
 * Invariants:
 *   C1. A call completes exactly once: with a response, as not sent, or as lost. It counts as not
 *       sent only if no byte of the request reached the transport, or if the server guaranteed that
 *       it will not execute it.
 *   C2. A canceled call is retracted if it has not been sent. Otherwise the server receives
 *       RST_STREAM.
 *   C3. Open calls never exceed the server's stream limit. Further calls are rejected, not queued.
 *   C4. Incomplete responses use at most `RESPONSE_BYTES_TOTAL_MAX` in total, and each is bounded
 *       by its request's limit.
 */
import { type Code, HoldfastError } from '../../base/errors/index.ts'
import type { Abort, OutgoingRequest, WireResponse } from '../../base/world/index.ts'
import {
  resetCode,
  frame,
  HEAD_BYTES_MAX,
  UINT31_MAX,
  throwProtocolError,
  type Settings,
} from './frame.ts'
import type { Frame } from './frame-reader.ts'
import { type ResponseHead, decodeResponseHead, encodeRequestHead } from './header-codec.ts'
import { ReceiveWindow } from './receive-window.ts'
import {
  type ConnectionHandler,
  Connection,
  type Environment,
  type Transport,
  BUFFERED_BYTES_MAX,
} from './connection.ts'
import { appendChunk } from './body-buffer.ts'
import { StreamTable } from './stream-table.ts'

/** Starts the error detail of a call that the server did not process because of a GOAWAY. */
export const GOAWAY_DETAIL = 'received GOAWAY'

/** The limits that the client advertises in its SETTINGS frame. */
const LOCAL_SETTINGS: Settings = {
  streamsMax: 1,
  streamWindow: 262_144,
  connectionWindow: 4_194_304,
}

/** The maximum total size of partially received responses. */
const RESPONSE_BYTES_TOTAL_MAX = 67_108_864

/** New calls are rejected while the write buffer exceeds this size. */
const WRITE_BUFFER_BYTES_MAX = 8 * BUFFERED_BYTES_MAX

/** The lifecycle callbacks of a client connection. */
export interface ClientConnectionEvents {
  /** Called when the server's settings have arrived and calls can be sent. */
  onReady(): void
  /** Called when no more calls can be sent. Open calls continue unless the connection was lost. */
  onClosing(): void
}

/** Sends calls to one server over one mux connection. */
export class ClientConnection implements ConnectionHandler {
  readonly connection: Connection
  readonly #name: string
  readonly #events: ClientConnectionEvents
  readonly #calls = new StreamTable<Call>()
  #streamsMax = 0
  #lastStream = 0
  #responseBytes = 0
  #isClosing = false

  constructor(
    name: string,
    events: ClientConnectionEvents,
    transport: Transport,
    environment: Environment,
  ) {
    this.#name = name
    this.#events = events
    this.connection = new Connection(LOCAL_SETTINGS, this, transport, environment)
  }

  /** True while the connection accepts new calls. */
  get isOpen(): boolean {
    return !this.#isClosing && this.#streamsMax > 0 && this.#lastStream < UINT31_MAX
  }

  /** Sends a request and reads the whole response. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  send(request: OutgoingRequest): Promise<WireResponse> {
    return new Promise((resolve, reject) => {
      const abort = request.abort ?? request.signal
      if (abort.aborted)
        return reject(notSentError('the call was canceled before it was sent', abort.reason))
      const rejection = this.#findRejectionReason()
      const head = rejection === undefined ? encodeRequestHead(request) : ''
      if (rejection !== undefined) return reject(notSentError(rejection, undefined))
      if (head === undefined || head.length > HEAD_BYTES_MAX) {
        return reject(notSentError(`${this.#name}: ${describeInvalidHead(head)}`, undefined))
      }
      const call = new Call(this, { stream: this.#lastStream + 1, request, resolve, reject })
      this.#lastStream = call.stream
      this.#calls.add(call)
      this.#write(call, head)
      abort.addEventListener('abort', call, { once: true })
      if (this.#calls.size === 1) this.connection.updateKeepalive()
    })
  }

  /** Stops accepting calls and closes the connection when the open ones have finished. */
  retire(): void {
    this.#startClosing()
    if (this.#calls.size === 0) this.connection.close('the connection was retired')
  }

  /** Closes the connection if no call is in flight. */
  retireIfIdle(): void {
    if (this.#calls.size === 0) this.retire()
  }

  isBusy(): boolean {
    return this.#calls.size > 0
  }

  onSettings({ streamsMax }: Settings): void {
    this.#streamsMax = streamsMax
    this.#events.onReady()
  }

  /**
   * Fails the streams after `lastStream` as not sent, because GOAWAY guarantees that they were not
   * processed.
   */
  onGoaway(lastStream: number, reason: string): void {
    this.#startClosing()
    for (const call of this.#calls.all()) {
      if (call.stream > lastStream)
        this.#fail(call, 'HF_CALL_NOT_SENT', `${GOAWAY_DETAIL}: ${reason}`)
    }
    this.#closeIfDone()
  }

  onClose(reason: string): void {
    this.#startClosing()
    for (const call of this.#calls.all()) {
      const wasRetracted = this.connection.writer.retract(call.position)
      this.#fail(call, wasRetracted ? 'HF_CALL_NOT_SENT' : 'HF_CONNECTION_LOST', reason)
    }
  }

  onFlush(): void {}

  onFrame(incoming: Frame): void {
    const { type, stream, from, to } = incoming
    const isEnd = (type & frame.end) !== 0
    if (stream === 0 || stream > this.#lastStream)
      throwProtocolError(`stream ${stream} was never opened`)
    const call = this.#calls.get(stream)
    switch (type & ~frame.end) {
      case frame.response:
        return this.#onResponse(incoming, call, isEnd)
      case frame.data:
        this.connection.receiveWindow.receive(to - from)
        this.connection.receiveWindow.consume(to - from)
        if (call !== undefined) this.#appendBody(call, incoming, from, isEnd)
        return
      case frame.rstStream:
        if (call !== undefined) this.#onReset(call, incoming.bytes[from])
        return
      default:
        throwProtocolError(`unexpected frame type ${type} from a server`)
    }
  }

  /** Cancels a call whose signal has aborted. */
  cancel(call: Call): void {
    const { writer, sendWindow } = this.connection
    const { reason: cause } = call.abort
    const reason = cause instanceof Error ? cause.message : String(cause)
    sendWindow.stop(call.stream)
    if (writer.retract(call.position)) {
      sendWindow.refund(call.firstChunkBytes)
      this.#fail(call, 'HF_CALL_NOT_SENT', reason, cause)
      return
    }
    this.connection.resetStream(call.stream, resetCode.cancel)
    // A server that has been silent since this call was sent may be dead. Ping it now so that other
    // calls fail sooner.
    if (call.receiveCount === this.connection.receiveCount) this.connection.ping()
    this.#fail(call, 'HF_CONNECTION_LOST', reason, cause)
  }

  #findRejectionReason(): string | undefined {
    if (!this.isOpen) return `${this.#name}: the mux connection is closing`
    if (this.#calls.size >= this.#streamsMax) {
      return `${this.#name} has reached its limit of ${this.#calls.size} concurrent calls`
    }
    if (this.connection.writer.bufferedBytes > WRITE_BUFFER_BYTES_MAX) {
      return `${this.#name} is not reading: the write buffer exceeds its limit of ${WRITE_BUFFER_BYTES_MAX} bytes`
    }
    return undefined
  }

  /** Writes the REQUEST frame with as much of the body as flow control allows. */
  #write(call: Call, head: string): void {
    const { writer, sendWindow } = this.connection
    const { body } = call.request
    const bytes = body === undefined ? 0 : sendWindow.reserveFirstChunk(body)
    const isComplete = body === undefined || bytes === body.length
    call.position = writer.position
    call.firstChunkBytes = bytes
    call.receiveCount = this.connection.receiveCount
    const type = isComplete ? frame.request | frame.end : frame.request
    const at = writer.begin(type, call.stream, 2 + head.length + bytes)
    const { slab } = writer
    slab.writeUInt16BE(head.length, at)
    slab.write(head, at + 2, 'latin1')
    if (body === undefined) return
    slab.set(isComplete ? body : body.subarray(0, bytes), at + 2 + head.length)
    if (!isComplete)
      sendWindow.enqueue({ stream: call.stream, position: call.position, body, sentBytes: bytes })
  }

  #onResponse(incoming: Frame, call: Call | undefined, isEnd: boolean): void {
    const { bytes, from, to } = incoming
    const bodyAt = from + 2 + (to - from < 2 ? HEAD_BYTES_MAX : bytes.readUInt16BE(from))
    if (bodyAt > to) throwProtocolError('response head is longer than its frame')
    this.connection.receiveWindow.receive(to - bodyAt)
    this.connection.receiveWindow.consume(to - bodyAt)
    if (call === undefined) return
    if (call.head !== undefined)
      throwProtocolError(`stream ${call.stream} received a response twice`)
    call.head = decodeResponseHead(bytes.toString('latin1', from + 2, bodyAt))
    this.#appendBody(call, incoming, bodyAt, isEnd)
  }

  /** Appends a chunk of a response body. */
  #appendBody(call: Call, { bytes, to }: Frame, from: number, isEnd: boolean): void {
    const { head, request } = call
    if (head === undefined)
      throwProtocolError(`stream ${call.stream} received a body without a head`)
    const chunk = bytes.subarray(from, to)
    if (call.length + chunk.length > request.responseBytesMax) {
      return this.#drop(call, `the response exceeds the limit of ${request.responseBytesMax} bytes`)
    }
    if (isEnd && call.chunks === undefined) return this.#complete(call, { ...head, body: chunk })
    call.chunks ??= {
      list: [],
      receiveWindow: new ReceiveWindow(LOCAL_SETTINGS.streamWindow, (credit) =>
        this.#grant(call, credit),
      ),
    }
    appendChunk(call.chunks.list, chunk)
    call.length += chunk.length
    this.#responseBytes += chunk.length
    if (isEnd) {
      return this.#complete(call, { ...head, body: Buffer.concat(call.chunks.list, call.length) })
    }
    if (this.#responseBytes > RESPONSE_BYTES_TOTAL_MAX) {
      return this.#drop(
        call,
        `buffered responses exceed the total limit of ${RESPONSE_BYTES_TOTAL_MAX} bytes`,
      )
    }
    call.chunks.receiveWindow.receive(chunk.length)
    call.chunks.receiveWindow.consume(chunk.length)
  }

  #grant(call: Call, bytes: number): void {
    this.connection.sendWindowUpdate(call.stream, bytes)
  }

  #onReset(call: Call, reason: number | undefined): void {
    if (reason === resetCode.refusedStream) {
      return this.#fail(
        call,
        'HF_CALL_NOT_SENT',
        'the server rejected the call without executing it',
      )
    }
    this.#fail(call, 'HF_CONNECTION_LOST', 'the server reset the stream')
  }

  #drop(call: Call, reason: string): void {
    this.connection.resetStream(call.stream, resetCode.cancel)
    this.#fail(call, 'HF_CONNECTION_LOST', reason)
  }

  #complete(call: Call, response: WireResponse): void {
    this.#remove(call)
    call.resolve(response)
    this.#closeIfDone()
  }

  #fail(call: Call, code: Code, reason: string, cause?: unknown): void {
    this.#remove(call)
    call.reject(new HoldfastError(code, { detail: `${this.#name}: ${reason}`, cause }))
    this.#closeIfDone()
  }

  #remove(call: Call): void {
    this.#calls.remove(call)
    this.#responseBytes -= call.length
    call.abort.removeEventListener('abort', call)
    this.connection.sendWindow.stop(call.stream)
    if (this.#calls.size === 0) this.connection.updateKeepalive()
  }

  #startClosing(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#events.onClosing()
  }

  #closeIfDone(): void {
    if (this.#isClosing && this.#calls.size === 0)
      this.connection.close('the last call has finished')
  }
}

/** An in-flight call. It acts as its own abort listener, which avoids allocating a closure. */
class Call {
  readonly stream: number
  readonly request: OutgoingRequest
  readonly resolve: (response: WireResponse) => void
  readonly reject: (error: HoldfastError) => void
  readonly #owner: ClientConnection
  /** The position of the REQUEST frame, and the number of body bytes in that frame. */
  position = 0
  firstChunkBytes = 0
  /** The connection's `receiveCount` when the request was written. */
  receiveCount = 0
  head: ResponseHead | undefined
  chunks: { readonly list: Buffer[]; readonly receiveWindow: ReceiveWindow } | undefined
  /** The total size of the buffered chunks, in bytes. */
  length = 0

  constructor(
    owner: ClientConnection,
    { stream, request, resolve, reject }: Pick<Call, 'stream' | 'request' | 'resolve' | 'reject'>,
  ) {
    this.#owner = owner
    this.stream = stream
    this.request = request
    this.resolve = resolve
    this.reject = reject
  }

  get abort(): Abort {
    return this.request.abort ?? this.request.signal
  }

  handleEvent(): void {
    this.#owner.cancel(this)
  }
}

function describeInvalidHead(head: string | undefined): string {
  return head === undefined
    ? 'a header contains invalid characters'
    : `the headers are ${head.length} bytes, but the limit is ${HEAD_BYTES_MAX}`
}

function notSentError(detail: string, cause: unknown): HoldfastError {
  return new HoldfastError('HF_CALL_NOT_SENT', { detail, cause })
}
