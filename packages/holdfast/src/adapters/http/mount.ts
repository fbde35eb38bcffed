/**
 * A service inside any server: whatever speaks `node:http` or `fetch` can carry its arrows.
 *
 * Invariants:
 *   M1. The body is read only on demand, and never more than was asked for: over the limit the rest
 *       stays unread and the connection ends with the answer.
 *   M2. The handler's signal aborts if the caller leaves before the answer is complete.
 *   M3. Reading a body ends no later than the answer: what still waits for bytes then is told that none
 *       come, and gives back what it holds. Node itself says nothing to the reader of a request that was
 *       answered before it was complete.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { HoldfastError } from '../../errors/index.ts'
import {
  endOfTurn,
  type IncomingRequest,
  nodeTimers,
  type WireHandler,
  type WireResponse,
} from '../../world/index.ts'

/**
 * The service as a listener of `node:http`, and of what is built on it. `handle` is for its neighbours, who may
 * ask for everything; where anybody can connect, give it `handleStranger`.
 *
 * @example
 * createServer(nodeListener(orders.handleStranger)).listen(8080)
 */
export function nodeListener(handle: WireHandler): RequestListener {
  return listener(handle)
}

/** The same; for our own server, which may stop: of what is answered while `isLast`, the connection ends with it. */
export function listener(handle: WireHandler, isLast?: () => boolean): RequestListener {
  let answered: Answered[] = []
  const leave = (): void => {
    const leaving = answered
    answered = []
    for (const each of leaving) writeOrEnd(each, isLast)
  }
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      // A moment later Node has read the rest of the chunk, and with it nearly every body.
      const asked = await Promise.resolve(new NodeRequest(request, response))
      const answer = await handle(asked)
      // Answers leave together: each wakes its caller, who else waits again before the next one leaves.
      if (answered.push({ request, response, answer }) === 1) endOfTurn(leave)
    } catch {
      response.destroy()
    }
  }
  return (request, response) => void serve(request, response)
}

/** An exchange whose answer may leave. */
interface Answered {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly answer: WireResponse
}

function writeOrEnd(
  { request, response, answer }: Answered,
  isLast: (() => boolean) | undefined,
): void {
  if (isLast?.() === true) response.shouldKeepAlive = false
  try {
    write(request, response, answer, { isOurs: isLast !== undefined })
  } catch {
    // It is no answer: then the connection ends.
    response.destroy()
  }
}

/** Who reads the body. */
interface Reader {
  readonly resolve: (body: Uint8Array) => void
  readonly reject: (error: HoldfastError) => void
}

class NodeRequest implements IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: IncomingRequest['headers']
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #chunks: Buffer[] = []
  #length = 0
  #isRead = false
  /** Until the body has come, or is given up. */
  #reader: Reader | undefined
  #abort: AbortController | undefined
  /** Who waits for nothing is not told that the connection is gone: most requests need no listener. */
  #isWatched = false

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.method = request.method ?? ''
    this.path = request.url ?? '/'
    this.headers = flat(request.headers)
    this.#request = request
    this.#response = response
  }

  get remoteAddress(): string | undefined {
    return this.#request.socket.remoteAddress
  }

  /** Made when somebody asks for it: most handlers never do. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController()
      if (this.#response.closed) this.#close()
      else this.#watch()
    }
    return this.#abort.signal
  }

  readonly readBody = (bytesMax: number): Uint8Array | Promise<Uint8Array> => {
    const request = this.#request
    if (request.readableEnded || this.#isRead) return Promise.reject(readBefore())
    this.#isRead = true
    const announced = Number(this.headers['content-length'] ?? 0)
    if (announced > bytesMax)
      return Promise.reject(tooLarge(`${announced} bytes were announced`, bytesMax))
    // Node has read all that was announced before it says that the request is complete.
    const isThere = announced > 0 && request.readableLength === announced
    if (request.complete || isThere) return whole(request, bytesMax)
    // By events, not by iteration: leaving the iteration would destroy the socket of the answer.
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject }
      this.#watch()
      request.on('data', (chunk: Buffer) => this.#take(chunk, bytesMax))
      request.on('end', () => this.#end())
    })
  }

  #watch(): void {
    if (!this.#isWatched) this.#response.once('close', () => this.#close())
    this.#isWatched = true
  }

  /** The answer has left, or its connection: who still reads is told that nothing comes any more. */
  #close(): void {
    if (this.#reader !== undefined) this.#giveUp(cutOff(this.#length))
    if (!this.#response.writableFinished) this.#abort?.abort(leftEarly())
  }

  #take(chunk: Buffer, bytesMax: number): void {
    // What comes after the reader was told that it is too much is thrown away.
    if (this.#reader === undefined) return
    this.#length += chunk.length
    this.#chunks.push(chunk)
    if (this.#length <= bytesMax) return
    this.#request.pause()
    this.#giveUp(tooLarge(`${this.#length} bytes arrived`, bytesMax))
  }

  /** Nearly every body is one chunk, which need not be copied. */
  #end(): void {
    const [only = NOTHING] = this.#chunks
    this.#reader?.resolve(
      this.#chunks.length > 1 ? Buffer.concat(this.#chunks, this.#length) : only,
    )
    this.#reader = undefined
  }

  #giveUp(error: HoldfastError): void {
    this.#chunks.length = 0
    this.#reader?.reject(error)
    this.#reader = undefined
  }
}

const NOTHING = Buffer.alloc(0)

/** A body that has come. */
function whole(request: IncomingMessage, bytesMax: number): Uint8Array | Promise<Uint8Array> {
  // Nobody has set an encoding, so that these are bytes.
  const body = (request.read() ?? NOTHING) as Buffer
  if (body.length <= bytesMax) return body
  return Promise.reject(tooLarge(`${body.length} bytes arrived`, bytesMax))
}

function leftEarly(): Error {
  return new Error('the caller closed the connection')
}

/** Node joins what comes twice, but for one header, which no request should have. */
function flat(headers: IncomingMessage['headers']): IncomingRequest['headers'] {
  const { 'set-cookie': cookies } = headers
  const all = cookies === undefined ? headers : { ...headers, 'set-cookie': cookies.join(', ') }
  // So each that is there is one text.
  return all as IncomingRequest['headers']
}

function readBefore(): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: 'somebody else has read the body',
    fix: 'Mount the service before any middleware that parses bodies.',
  })
}

function cutOff(length: number): HoldfastError {
  const detail = `the body ended after ${length} bytes`
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail })
}

function tooLarge(found: string, bytesMax: number): HoldfastError {
  return new HoldfastError('HF_BODY_TOO_LARGE', { detail: `${found}, the limit is ${bytesMax}` })
}

function write(
  request: IncomingMessage,
  response: ServerResponse,
  answer: WireResponse,
  { isOurs }: { readonly isOurs: boolean },
): void {
  // A rest that nobody reads would be taken for the next request.
  if (!request.complete) response.shouldKeepAlive = false
  // What was read before it was complete ends when it is asked for more.
  else if (!request.readableEnded) request.read()
  if (!mayHaveBody(answer.status)) {
    response.writeHead(answer.status, answer.headers).end()
    return
  }
  // Without its length the body would be sent in chunks: one more write, and bytes that say nothing.
  response.writeHead(answer.status, { ...answer.headers, 'content-length': answer.body.byteLength })
  if (!request.complete) linger(request, response, answer.body)
  else if (answer.body.byteLength <= TEXT_BYTES_MAX) response.end(textOf(answer.body), 'latin1')
  // Ended only when it has left: who closes a server cuts what was ended off, and keeps what was not. In another's
  // server a middleware such as `compression` may stand here, which tells nobody when that is.
  else if (isOurs) response.write(answer.body, () => response.end())
  else response.end(answer.body)
}

/** A longer body costs more to copy than a second piece of a write. */
const TEXT_BYTES_MAX = 16_384

/** The bytes as Latin-1, one character each: Node puts a text, but not bytes, into one piece with the head. */
function textOf(body: Uint8Array): string {
  return Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString('latin1')
}

/** How long a client that still sends is listened to after it was answered, in ms. */
const LINGER_MS_MAX = 1_000

/**
 * Answers a client that is still sending, and throws away what it sends for a moment: a connection
 * that is closed with bytes unread is reset, and the client would never see why.
 */
function linger(request: IncomingMessage, response: ServerResponse, body: Uint8Array): void {
  const end = (): void => {
    cancel()
    response.end()
  }
  const cancel = nodeTimers.after(LINGER_MS_MAX, end)
  response.write(body)
  request.once('end', end).once('close', end).resume()
}

/** RFC 9110, section 6.4.1. */
function mayHaveBody(status: number): boolean {
  return status !== 204 && status !== 205 && status !== 304
}

/**
 * Adapts a service to servers that are built on `Request` and `Response`. Pass `handleStranger` if untrusted
 * clients can connect.
 *
 * A `Request` does not carry the client's IP address, so pass it as `remoteAddress`. Without it, all public clients
 * share one rate limit.
 *
 * @example
 * const handler = fetchHandler(orders.handleStranger)
 * app.all('*', (c) => handler(c.req.raw, { remoteAddress: getConnInfo(c).remote.address }))
 */
export function fetchHandler(
  handle: WireHandler,
): (request: Request, connection?: Pick<IncomingRequest, 'remoteAddress'>) => Promise<Response> {
  return async (request, connection) => {
    const { pathname, search } = new URL(request.url)
    const answered = new AbortController()
    try {
      const { status, headers, body } = await handle({
        method: request.method,
        path: `${pathname}${search}`,
        headers: Object.fromEntries(request.headers),
        readBody: async (bytesMax) => fetchBody(request, bytesMax, answered.signal),
        signal: request.signal,
        remoteAddress: connection?.remoteAddress,
      })
      return new Response(mayHaveBody(status) ? Uint8Array.from(body) : null, { status, headers })
    } finally {
      answered.abort()
    }
  }
}

async function fetchBody(
  request: Request,
  bytesMax: number,
  answered: AbortSignal,
): Promise<Uint8Array> {
  if (request.bodyUsed) throw readBefore()
  if (answered.aborted) throw cutOff(0)
  const reader = request.body?.getReader()
  const stop = (): void => void reader?.cancel().catch(() => {})
  answered.addEventListener('abort', stop, { once: true })
  const chunks: Uint8Array[] = []
  for (let length = 0; ;) {
    // oxlint-disable-next-line no-await-in-loop -- one chunk after the other.
    const next = await reader?.read()
    if (answered.aborted) throw cutOff(length)
    if (next?.value === undefined) return Buffer.concat(chunks, length)
    length += next.value.length
    if (length > bytesMax) {
      stop()
      throw tooLarge(`${length} bytes arrived`, bytesMax)
    }
    chunks.push(next.value)
  }
}
