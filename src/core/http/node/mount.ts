/**
 * Adapters that mount a service in any server based on `node:http` or the `fetch` API.
 *
 * Invariants:
 *   body-is-read-on-demand: The body is read only on demand and only up to the requested limit. If it exceeds the
 *     limit, the rest is not buffered and the connection closes after the response.
 *   disconnect-aborts-the-handler: The handler's signal aborts if the client disconnects before the response is
 *     complete.
 *   body-reads-end-with-response: Reading a body ends no later than the response. A read that is still pending then is
 *     rejected, and its buffers are released. Node.js itself does not notify the reader of an incomplete request when
 *     the response is sent.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import type { HoldfastError } from '../../base/errors/error.ts'
import { afterIo, nodeTimers } from '../../base/world/node.ts'
import type { IncomingRequest, WireHandler, WireResponse } from '../../base/world/network.ts'
import {
  alreadyReadError,
  fetchBody,
  fetchChunks,
  tooLargeError,
  truncatedError,
} from '../request-body.ts'
import { markStreaming, toWebStream, writeStream } from './streamed-bodies.ts'
import { verifiedPeers } from './verified-peer.ts'

/**
 * Adapts the `handlePublic` of a mounted system to `node:http` and the frameworks built on it.
 *
 * @example
 * createServer(nodeListener(mounted.handlePublic)).listen(8080)
 */
export function nodeListener(handle: WireHandler): RequestListener {
  return createListener(handle)
}

/**
 * Creates the listener behind `nodeListener`. Holdfast's own server passes `isClosing`, and while
 * it returns true, each response closes its connection.
 */
export function createListener(handle: WireHandler, isClosing?: () => boolean): RequestListener {
  let pending: PendingResponse[] = []
  const flush = (): void => {
    const batch = pending
    pending = []
    for (const each of batch) writeOrDestroy(each, isClosing)
  }
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      // Wait one microtask, so that Node.js can parse the rest of the bytes that it read from the
      // socket. They usually include the whole body, which can then be read synchronously.
      const incoming = await Promise.resolve(new NodeRequest(request, response))
      const result = await handle(incoming)
      // Write all responses of this event-loop iteration together. If they were written one by one,
      // the operating system would have to wake the client process once for each response.
      if (pending.push({ request, response, result }) === 1) afterIo(flush)
    } catch {
      response.destroy()
    }
  }
  return (request, response) => void serve(request, response)
}

/** A response that is ready to be written. */
interface PendingResponse {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly result: WireResponse
}

function writeOrDestroy(
  { request, response, result }: PendingResponse,
  isClosing: (() => boolean) | undefined,
): void {
  if (isClosing?.() === true) response.shouldKeepAlive = false
  try {
    write(request, response, result, { isOwnServer: isClosing !== undefined })
  } catch {
    // The response is invalid, so close the connection.
    result.stream?.cancel()
    response.destroy()
  }
}

/** A pending `readBody` call. */
interface PendingRead {
  readonly resolve: (body: Uint8Array) => void
  readonly reject: (error: HoldfastError) => void
}

/** A request of `node:http`, as a handler receives it. */
export class NodeRequest implements IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: IncomingRequest['headers']
  readonly caller: string | undefined
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #chunks: Buffer[] = []
  #length = 0
  #isRead = false
  /** Set while a read is pending. */
  #reader: PendingRead | undefined
  #abort: AbortController | undefined
  /** The close listener is attached on demand, because most requests do not need it. */
  #isWatched = false

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.method = request.method ?? ''
    this.path = request.url ?? '/'
    this.headers = flattenHeaders(request.headers)
    this.caller = verifiedPeers.get(request.socket)?.name
    this.#request = request
    this.#response = response
  }

  get remoteAddress(): string | undefined {
    return this.#request.socket.remoteAddress
  }

  get httpVersion(): string {
    return this.#request.httpVersion
  }

  /** Created lazily, because most handlers never use it. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController()
      if (this.#response.closed) this.#onClose()
      else this.#watch()
    }
    return this.#abort.signal
  }

  readonly readBody = (bytesMax: number): Uint8Array | Promise<Uint8Array> => {
    const request = this.#request
    if (request.readableEnded || this.#isRead) return Promise.reject(alreadyReadError())
    this.#isRead = true
    const contentLength = Number(this.headers['content-length'] ?? 0)
    if (contentLength > bytesMax)
      return Promise.reject(tooLargeError(`the request declares ${contentLength} bytes`, bytesMax))
    // Node.js may have buffered the whole declared length before it marks the request as complete.
    const isBuffered = contentLength > 0 && request.readableLength === contentLength
    if (request.complete || isBuffered) return readBufferedBody(request, bytesMax)
    // Use events, because leaving an async iteration early would destroy the socket that the
    // response needs.
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject }
      this.#watch()
      request.on('data', (chunk: Buffer) => this.#onData(chunk, bytesMax))
      request.on('end', () => this.#onEnd())
    })
  }

  streamBody(): AsyncIterable<Uint8Array> {
    const request = this.#request
    if (request.readableDidRead) throw alreadyReadError()
    markStreaming(this.#response, () => this.#response.headersSent)
    return request.iterator({ destroyOnReturn: false })
  }

  #watch(): void {
    if (!this.#isWatched) this.#response.once('close', () => this.#onClose())
    this.#isWatched = true
  }

  /**
   * Called when the response has finished or the connection has closed. Rejects any pending read.
   */
  #onClose(): void {
    if (this.#reader !== undefined) this.#rejectRead(truncatedError(this.#length))
    if (!this.#response.writableFinished) this.#abort?.abort(disconnectError())
  }

  #onData(chunk: Buffer, bytesMax: number): void {
    // Discard data that arrives after the read was rejected.
    if (this.#reader === undefined) return
    this.#length += chunk.length
    this.#chunks.push(chunk)
    if (this.#length <= bytesMax) return
    this.#request.pause()
    this.#rejectRead(tooLargeError(`received ${this.#length} bytes`, bytesMax))
  }

  /** Most bodies are a single chunk, which does not need to be copied. */
  #onEnd(): void {
    const [first = EMPTY] = this.#chunks
    this.#reader?.resolve(
      this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#length) : first,
    )
    this.#reader = undefined
  }

  #rejectRead(error: HoldfastError): void {
    this.#chunks.length = 0
    this.#reader?.reject(error)
    this.#reader = undefined
  }
}

const EMPTY = Buffer.alloc(0)

/** Reads a body that has been received completely. */
function readBufferedBody(
  request: IncomingMessage,
  bytesMax: number,
): Uint8Array | Promise<Uint8Array> {
  // Without a size, `read` returns only the first chunk. No encoding was set, so it returns a Buffer.
  const body = (request.read(request.readableLength) ?? EMPTY) as Buffer
  if (body.length <= bytesMax) return body
  return Promise.reject(tooLargeError(`received ${body.length} bytes`, bytesMax))
}

function disconnectError(): Error {
  return new Error('the client closed the connection')
}

/** Node.js joins all repeated headers except `set-cookie`, which a request should not have. */
function flattenHeaders(headers: IncomingMessage['headers']): IncomingRequest['headers'] {
  const { 'set-cookie': cookies } = headers
  const all = cookies === undefined ? headers : { ...headers, 'set-cookie': cookies.join(', ') }
  // Every header that is present is now a single string.
  return all as IncomingRequest['headers']
}

function write(
  request: IncomingMessage,
  response: ServerResponse,
  result: WireResponse,
  { isOwnServer }: { readonly isOwnServer: boolean },
): void {
  // Unread body bytes would be parsed as the next request.
  if (!request.complete) response.shouldKeepAlive = false
  // If the body was read before Node.js marked the request as complete, the stream needs one more
  // `read` to emit 'end'.
  else if (!request.readableEnded) request.read(request.readableLength)
  // Append, so that the cookies and `Vary` of earlier middleware are kept.
  for (const cookie of result.cookies ?? []) response.appendHeader('set-cookie', cookie)
  const headers = withEarlierVary(response, result.headers)
  if (!mayHaveBody(result.status)) {
    response.writeHead(result.status, headers).end()
    return
  }
  if (result.stream !== undefined) {
    response.writeHead(result.status, headers)
    void writeStream(response, result.stream)
    return
  }
  // Without a content length, chunked encoding would add a write and framing overhead.
  response.writeHead(
    result.status,
    Object.assign({}, headers, { 'content-length': result.body.byteLength }),
  )
  if (!request.complete) linger(request, response, result.body)
  else if (result.body.byteLength <= TEXT_BYTES_MAX) response.end(toLatin1(result.body), 'latin1')
  // End the response only after it has been flushed, because `server.close` treats an ended
  // response as finished and cuts it off. This is safe only in Holdfast's own server: elsewhere,
  // middleware such as `compression` may never call the write callback.
  else if (isOwnServer) response.write(result.body, () => response.end())
  else response.end(result.body)
}

function withEarlierVary(
  response: ServerResponse,
  headers: WireResponse['headers'],
): WireResponse['headers'] {
  const earlier = headers['vary'] === undefined ? undefined : response.getHeader('vary')
  return earlier === undefined
    ? headers
    : { ...headers, vary: [earlier, headers['vary']].flat().join(', ') }
}

/** Above this size, copying the body costs more than writing it as a separate buffer. */
const TEXT_BYTES_MAX = 16_384

/**
 * Converts the bytes to a Latin-1 string, one character per byte. Node.js writes a string body in
 * the same buffer as the headers, but writes a byte body separately.
 */
function toLatin1(body: Uint8Array): string {
  return Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString('latin1')
}

/** How long to keep reading from a client that is still sending after the response. */
const LINGER_MS_MAX = 1_000

/**
 * Responds to a client that is still sending, and briefly discards its data. Closing a connection
 * with unread bytes resets it, and the client would never see the response.
 */
function linger(request: IncomingMessage, response: ServerResponse, body: Uint8Array): void {
  const end = (): void => {
    cancel()
    response.end()
  }
  const cancel = nodeTimers.after(LINGER_MS_MAX, end)
  response.write(body)
  discardBody(request).once('end', end).once('close', end)
}

/** The listener of an abandoned `streamBody` would keep the request paused. */
function discardBody(request: IncomingMessage): IncomingMessage {
  return request.removeAllListeners('readable').resume()
}

/** Like `linger`, for a response that a framework sends. */
export function discardRest(request: IncomingMessage): void {
  if (discardBody(request).complete) return
  request.once(
    'close',
    nodeTimers.after(LINGER_MS_MAX, () => request.destroy()),
  )
}

/** See RFC 9110, section 6.4.1. */
function mayHaveBody(status: number): boolean {
  return status !== 204 && status !== 205 && status !== 304
}

/**
 * Adapts a service to servers that are built on `Request` and `Response`. Pass `handlePublic` if
 * untrusted clients can connect.
 *
 * A `Request` does not carry the client's IP address, so pass it as `remoteAddress`. Without it,
 * all public clients share one rate limit. Pass `caller` only if the connection proves it, as the
 * result of `MutualTlsNetwork.callerOf` does.
 *
 * @example
 * const handler = fetchHandler(mounted.handlePublic)
 * honoApp.all('*', (c) => handler(c.req.raw, { remoteAddress: getConnInfo(c).remote.address }))
 */
export function fetchHandler(
  handle: WireHandler,
): (
  request: Request,
  connection?: Pick<IncomingRequest, 'remoteAddress' | 'caller' | 'httpVersion'>,
) => Promise<Response> {
  return async (request, connection) => {
    const { host, pathname, search } = new URL(request.url)
    const responded = new AbortController()
    try {
      const response = await handle({
        method: request.method,
        path: `${pathname}${search}`,
        headers: { host, ...Object.fromEntries(request.headers) },
        readBody: async (bytesMax) => fetchBody(request, bytesMax, responded.signal),
        streamBody: () => fetchChunks(request, responded.signal),
        signal: request.signal,
        remoteAddress: connection?.remoteAddress,
        caller: connection?.caller,
        httpVersion: connection?.httpVersion,
      })
      return toFetchResponse(request.method, response)
    } finally {
      responded.abort()
    }
  }
}

/** Converts the response to a request with this method into a `Response`. */
export function toFetchResponse(method: string, response: WireResponse): Response {
  const { status, cookies = [], body, stream } = response
  const headers = new Headers(response.headers)
  for (const cookie of cookies) headers.append('set-cookie', cookie)
  const hasBody = mayHaveBody(status) && method !== 'HEAD'
  if (hasBody && stream !== undefined) return new Response(toWebStream(stream), { status, headers })
  return new Response(hasBody ? Uint8Array.from(body) : null, { status, headers })
}

/** Returns the bytes if they are within the limit (forwarded-bodies-keep-size-limit). @throws HF_BODY_TOO_LARGE */
export function withinLimit(bytes: Uint8Array, bytesMax: number): Uint8Array {
  if (bytes.length > bytesMax) throw tooLargeError(`received ${bytes.length} bytes`, bytesMax)
  return bytes
}
