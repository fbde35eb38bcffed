/**
 * The server side of a mux connection, which receives requests and sends responses.
 *
 * Each request goes to the same handler as an HTTP request, with the same headers, so the server
 * pipeline does not depend on the transport.
 *
 * Invariants:
 *   A1. REFUSED_STREAM is sent only before the handler sees the request, so it guarantees that
 *       nothing was executed.
 *   A2. At most `STREAMS_MAX` handlers are running or have a queued response, including those whose
 *       stream was canceled. Rapidly opening and resetting streams therefore gains an attacker
 *       nothing (CVE-2023-44487).
 *   A3. Unread bodies use at most one window. Heads and bodies together use at most
 *       `HELD_BYTES_MAX`. Responses that the client does not read use at most
 *       `QUEUED_RESPONSE_BYTES_MAX` plus one response.
 *   A4. After `shutdown`, no new stream starts, and the connection closes once the last response
 *       has been sent.
 *   A5. A handler's signal aborts when the client cancels the call or disconnects.
 */
import type { WireHandler, WireResponse } from '../../base/world/index.ts'
import {
  resetCode,
  frame,
  HEAD_BYTES_MAX,
  goawayCode,
  throwProtocolError,
  type Settings,
} from './frame.ts'
import type { Frame } from './frame-reader.ts'
import { decodeRequestHead, encodeResponseHead } from './header-codec.ts'
import {
  type ConnectionHandler,
  Connection,
  type Environment,
  type Transport,
  BUFFERED_BYTES_MAX,
} from './connection.ts'
import { Stream, STREAM_WINDOW } from './stream.ts'
import { StreamTable } from './stream-table.ts'

/**
 * The maximum number of concurrent calls per connection: the largest concurrency that an edge may
 * declare, plus headroom for canceled calls.
 */
const STREAMS_MAX = 16_384

/** The limits that the server advertises in its SETTINGS frame. */
const LOCAL_SETTINGS: Settings = {
  streamsMax: STREAMS_MAX,
  streamWindow: STREAM_WINDOW,
  connectionWindow: 1_048_576,
}

/** The maximum total size of request heads and buffered bodies per connection. */
const HELD_BYTES_MAX = 33_554_432

/**
 * The number of running handlers whose request body may be a view into the socket's read buffer.
 * Further bodies are copied. A copy adds a tenth to the cost of a call, but each view keeps a 64 KB
 * buffer alive. At this limit, the views keep `HELD_BYTES_MAX` alive in total.
 */
const ZERO_COPY_BODIES_MAX = 512

/**
 * The maximum total size of queued responses. It matches the amount that a Holdfast client will
 * buffer.
 */
const QUEUED_RESPONSE_BYTES_MAX = 67_108_864

/** The dependencies of a `ServerConnection`. */
export interface ServerConnectionOptions {
  readonly handle: WireHandler
  readonly onClosed: () => void
  /** The authenticated name of the client. @defaultValue none */
  readonly caller?: string | undefined
}

/** Serves the requests of one client connection. */
export class ServerConnection implements ConnectionHandler {
  readonly connection: Connection
  readonly caller: string | undefined
  readonly #handle: WireHandler
  readonly #transport: Transport
  /** The streams for which the client still expects a response. */
  readonly #streams = new StreamTable<Stream>()
  readonly #onClosed: () => void
  #running = 0
  #lastStream = 0
  #heldBytes = 0
  #isShuttingDown = false
  #isPaused = false

  constructor(
    { handle, onClosed, caller }: ServerConnectionOptions,
    transport: Transport,
    environment: Environment,
  ) {
    this.caller = caller
    this.#handle = handle
    this.#onClosed = onClosed
    this.#transport = transport
    this.connection = new Connection(LOCAL_SETTINGS, this, transport, environment)
  }

  /** Stops accepting streams and closes the connection when the open ones have finished. */
  shutdown(): void {
    if (this.#isShuttingDown || this.connection.isClosed) return
    this.#isShuttingDown = true
    const lastStream = this.#lastStream
    this.connection.sendGoaway({
      lastStream,
      code: goawayCode.noError,
      reason: 'the server is shutting down',
    })
    this.#closeIfDone()
  }

  isBusy(): boolean {
    return this.#streams.size > 0 || this.connection.sendWindow.size > 0
  }

  onSettings(): void {}

  /** Ignores GOAWAY, because a client shuts down by closing the connection. */
  onGoaway(): void {}

  onFlush(): void {
    if (this.#isPaused && this.connection.writer.bufferedBytes < BUFFERED_BYTES_MAX) {
      this.#isPaused = false
      this.#transport.resume()
    }
    this.#closeIfDone()
  }

  onClose(reason: string): void {
    for (const stream of this.#streams.all()) {
      this.#streams.remove(stream)
      stream.cancel(reason)
    }
    this.#onClosed()
  }

  onFrame(incoming: Frame): void {
    const { type, stream, from, to } = incoming
    const isEnd = (type & frame.end) !== 0
    switch (type & ~frame.end) {
      case frame.request:
        return this.#onRequest(incoming, isEnd)
      case frame.data:
        return this.#onData(incoming, isEnd)
      case frame.rstStream:
        if (to - from !== 1) throwProtocolError('RST_STREAM payload must be exactly 1 byte')
        this.connection.sendWindow.stop(stream)
        return this.#remove(this.#streams.get(stream), 'the client canceled the call')
      default:
        throwProtocolError(`unexpected frame type ${type} from a client`)
    }
  }

  /** Records that a stream holds this many additional bytes. */
  addHeldBytes(bytes: number): void {
    this.#heldBytes += bytes
  }

  #onRequest({ stream, bytes, from, to }: Frame, isEnd: boolean): void {
    if (stream <= this.#lastStream)
      throwProtocolError(
        `stream ${stream} was opened after ${this.#lastStream}, but stream IDs must increase`,
      )
    const bodyAt = from + 2 + (to - from < 2 ? HEAD_BYTES_MAX : bytes.readUInt16BE(from))
    if (bodyAt > to) throwProtocolError('request head is longer than its frame')
    const bodyBytes = to - bodyAt
    this.connection.receiveWindow.receive(bodyBytes)
    // GOAWAY promised that later streams would not be processed.
    if (this.#isShuttingDown) return this.connection.receiveWindow.consume(bodyBytes)
    this.#lastStream = stream
    if (this.#isFull) {
      this.connection.receiveWindow.consume(bodyBytes)
      return this.connection.resetStream(stream, resetCode.refusedStream)
    }
    const head = decodeRequestHead(bytes.toString('latin1', from + 2, bodyAt))
    const request = new Stream(stream, head, this)
    this.#streams.add(request)
    if (this.#streams.size === 1) this.connection.updateKeepalive()
    this.addHeldBytes(bodyAt - from)
    request.heldBytes = bodyAt - from
    const body = bytes.subarray(bodyAt, to)
    request.append(this.#running < ZERO_COPY_BODIES_MAX ? body : Buffer.from(body), isEnd)
    this.#run(request)
  }

  get #isFull(): boolean {
    const { size, heldBytes } = this.connection.sendWindow
    return (
      this.#running + size >= STREAMS_MAX ||
      this.#heldBytes > HELD_BYTES_MAX ||
      heldBytes > QUEUED_RESPONSE_BYTES_MAX
    )
  }

  #onData({ stream, bytes, from, to }: Frame, isEnd: boolean): void {
    this.connection.receiveWindow.receive(to - from)
    const request = this.#streams.get(stream)
    if (request !== undefined) return request.append(bytes.subarray(from, to), isEnd)
    if (stream === 0 || (stream > this.#lastStream && !this.#isShuttingDown))
      throwProtocolError(`stream ${stream} was never opened`)
    // The response was sent before the whole body arrived.
    this.connection.receiveWindow.consume(to - from)
  }

  #run(request: Stream): void {
    this.#running += 1
    this.#handle(request).then(
      (response) => this.#respond(request, response),
      // A handler should never reject. If one does, only its own stream is reset.
      () => this.#respond(request, undefined),
    )
  }

  #respond(request: Stream, response: WireResponse | undefined): void {
    this.#running -= 1
    if (this.#streams.get(request.stream) === request) {
      const head = response === undefined ? undefined : encodeResponseHead(response)
      if (response === undefined || head === undefined || head.length > HEAD_BYTES_MAX)
        this.connection.resetStream(request.stream, resetCode.internalError)
      else this.#write(request.stream, head, response.body)
      request.finish()
      this.#remove(request, undefined)
    }
    this.#closeIfDone()
    this.#applyBackpressure()
  }

  #write(stream: number, head: string, body: Uint8Array): void {
    const { writer, sendWindow } = this.connection
    const bytes = sendWindow.reserveFirstChunk(body)
    const isComplete = bytes === body.length
    if (!isComplete && sendWindow.heldBytes > QUEUED_RESPONSE_BYTES_MAX) {
      sendWindow.refund(bytes)
      return this.connection.resetStream(stream, resetCode.internalError)
    }
    const type = isComplete ? frame.response | frame.end : frame.response
    const { position } = writer
    const at = writer.begin(type, stream, 2 + head.length + bytes)
    const { slab } = writer
    slab.writeUInt16BE(head.length, at)
    slab.write(head, at + 2, 'latin1')
    slab.set(isComplete ? body : body.subarray(0, bytes), at + 2 + head.length)
    if (!isComplete) sendWindow.enqueue({ stream, position, body, sentBytes: bytes })
  }

  /**
   * Removes a stream and releases its memory and credit. If `reason` is given, also aborts the
   * handler's signal.
   */
  #remove(request: Stream | undefined, reason: string | undefined): void {
    if (request === undefined) return
    this.#streams.remove(request)
    this.#heldBytes -= request.heldBytes
    this.connection.receiveWindow.consume(request.unconsumedBytes)
    if (reason !== undefined) request.cancel(reason)
    if (this.#streams.size === 0) this.connection.updateKeepalive()
  }

  /** Stops reading requests while the client is not reading its responses. */
  #applyBackpressure(): void {
    if (this.#isPaused || this.connection.writer.bufferedBytes < BUFFERED_BYTES_MAX) return
    this.#isPaused = true
    this.#transport.pause()
  }

  #closeIfDone(): void {
    const { writer, sendWindow } = this.connection
    if (!this.#isShuttingDown || this.#streams.size > 0 || sendWindow.size > 0) return
    writer.flush()
    if (writer.bufferedBytes === 0) this.connection.close('the server shut down')
  }
}
