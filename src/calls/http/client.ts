/**
 * The HTTP client. It keeps a bounded connection pool per origin and reports whether a failed
 * request was sent.
 *
 * Error codes cannot show whether a request reached the server, because they vary by version and
 * platform (ECONNRESET occurs both before and after sending). The client relies on `onRequestStart`
 * instead. undici calls it once, immediately before writing the first byte of a request, and never
 * if there is no connection. A request that fails before that call was not sent.
 *
 * Invariants:
 *   not-sent-means-never-started: A failure is HF_CALL_NOT_SENT only if `onRequestStart` was not called. Otherwise it
 *     is HF_CONNECTION_LOST.
 *   origin-connections-are-bounded: Each origin has at most 64 connections and 1,024 requests. An external one has that
 *     many for each distinct deadline of its edges. Further requests are rejected, not queued. A request waits for a
 *     connection only within its deadline and its edge's concurrency limit.
 *   aborted-request-rejects-immediately: An aborted request rejects immediately. If it had not started, it is never
 *     sent.
 *
 * Rejected: `fetch` and undici's `request`, which hide when writing starts; undici's retries and
 * cache, which would run below the edge's policies; and HTTP/2, where a lost stream gives less
 * information (RFC 9113, section 8.7).
 */
import type { buildConnector, Dispatcher } from 'undici'
import { assertRunsOnNode } from '../../core/base/modules/runtime-check.ts'
import type { Code } from '../../core/base/errors/code.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import type {
  Abort,
  AbortListener,
  OutgoingRequest,
  WireResponse,
} from '../../core/base/world/network.ts'
import { afterIo, nodeRandom } from '../../core/base/world/node.ts'
import type { Connector } from './connector.ts'
import { createSharedLookup } from './dns-lookup.ts'
import { createExternalDispatcher, type Undici } from './external-dispatcher.ts'
import { OriginPools } from './origin-pools.ts'

/** The maximum number of connections per origin. Each carries one request at a time. */
const CONNECTIONS_MAX = 64

/** The maximum number of requests per origin, which allows 15 to wait for each connection. */
const REQUESTS_MAX = 16 * CONNECTIONS_MAX

/**
 * The connect timeout, except for external services. After it, the call may be retried, possibly on
 * another endpoint.
 */
const CONNECT_MS_MAX = 1_000

/**
 * The age at which a connection stops taking requests, because the instances behind a host name
 * change over time. Jitter reduces it by up to 20%, so that the clients of an instance do not all
 * reconnect at once.
 */
const AGE_MS_MAX = 300_000

/** The limits and timeouts of the HTTP client, as shown by `holdfast explain`. */
export const HTTP_CLIENT_CONSTANTS: Readonly<Record<string, number>> = {
  connectMsMax: CONNECT_MS_MAX,
  ageMsMax: AGE_MS_MAX,
  connectionsMax: CONNECTIONS_MAX,
  requestsMax: REQUESTS_MAX,
}

const lookup = createSharedLookup()

/** Sends HTTP requests and reads their responses. */
export class HttpClient {
  /**
   * Created on first use, because undici takes about 100 ms to load and some services send no
   * requests.
   */
  #channels: OriginPools<Channel> | undefined
  #closeCount = 0
  readonly #connect: Connector | undefined

  /** `connect` replaces the way in which connections are opened. */
  constructor(connect?: Connector) {
    this.#connect = connect
  }

  /** Loads undici ahead of time, so that the first request does not wait for it. */
  async prepare(): Promise<void> {
    await this.#load()
  }

  /** Sends a request and reads the whole response. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  async send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const closeCount = this.#closeCount
    const channels = this.#channels ?? (await this.#load())
    if (closeCount !== this.#closeCount)
      throw notSentError('the network was closed before the request was sent', undefined)
    const { aborted, reason } = request.abort ?? request.signal
    if (aborted) throw notSentError('the call was canceled before it was sent', reason)
    const { external } = request
    const channel = channels.get(external ? `${origin} ${external.deadlineMs}` : origin)
    if (typeof channel === 'string') throw notSentError(channel, undefined)
    return channel.send(request)
  }

  /** Closes all connections and fails their requests. */
  async close(): Promise<void> {
    this.#closeCount += 1
    await this.#channels?.close()
  }

  async #load(): Promise<OriginPools<Channel>> {
    assertRunsOnNode('a call to a service')
    const { EnvHttpProxyAgent, Pool } = await import('undici').catch((cause: unknown) => {
      throw notSentError('the package undici cannot be loaded', cause)
    })
    this.#channels ??= new OriginPools(
      (key) => new Channel(key, { EnvHttpProxyAgent, Pool }, this.#connect),
    )
    return this.#channels
  }
}

/** The connection pool for one origin. */
class Channel {
  readonly #origin: string
  readonly #pool: Dispatcher
  #requests = 0

  /** `key` is the origin. For an external service, a space and the edge's deadline follow. */
  constructor(key: string, undici: Undici, connect: Connector | undefined) {
    const [origin = key, deadlineMs] = key.split(' ')
    this.#origin = origin
    // undici would ignore them, and errors would show them.
    if (origin.includes('@'))
      throw notSentError('an address cannot contain a user name or password', undefined)
    try {
      const options = {
        connections: CONNECTIONS_MAX,
        connect:
          connect === undefined
            ? { lookup, timeout: CONNECT_MS_MAX }
            : toUndiciConnector(origin, connect),
        clientTtl: AGE_MS_MAX * (0.8 + 0.2 * nodeRandom.float()),
        pipelining: 1,
        allowH2: false,
        // The request's signal is the only timeout. A second one would end calls for a reason that
        // the edge does not declare.
        headersTimeout: 0,
        bodyTimeout: 0,
      }
      this.#pool =
        deadlineMs === undefined
          ? new undici.Pool(origin, options)
          : createExternalDispatcher(undici, origin, { ...options, lookup }, Number(deadlineMs))
    } catch (cause) {
      if (cause instanceof HoldfastError) throw cause
      throw notSentError(
        `invalid origin '${origin}', expected http://host:port or https://host:port`,
        cause,
      )
    }
  }

  get isIdle(): boolean {
    return this.#requests === 0
  }

  send(request: OutgoingRequest): Promise<WireResponse> {
    if (this.#requests >= REQUESTS_MAX) {
      const detail = `${this.#origin} has reached its limit of ${REQUESTS_MAX} concurrent requests`
      return Promise.reject(notSentError(detail, undefined))
    }
    this.#requests += 1
    return new Promise((resolve, reject) => {
      const exchange = new Exchange(this.#origin, request, {
        resolve,
        reject,
        // The request counts until its connection is free, which may be after the caller aborted.
        onFinish: () => {
          this.#requests -= 1
        },
      })
      const { method, path, headers, body } = request
      // Dispatch at the end of this event-loop iteration. By then, connections that have received a
      // response are free for reuse, and the iteration's requests can be sent together.
      const options = { origin: this.#origin, method, path, headers, body: body ?? null }
      afterIo(() => this.#pool.dispatch(options, exchange))
    })
  }

  async close(): Promise<void> {
    await this.#pool.destroy()
  }
}

function toUndiciConnector(origin: string, connect: Connector): buildConnector.connector {
  return (_options, settle) =>
    void connect(origin).then(
      (socket) => settle(null, socket),
      (error: Error) => settle(error, null),
    )
}

const EMPTY = Buffer.alloc(0)

/** The callbacks through which an exchange reports to its channel. */
interface ExchangeCallbacks {
  resolve(response: WireResponse): void
  reject(error: HoldfastError): void
  onFinish(): void
}

/** Handles undici's callbacks for one request and its response. */
class Exchange implements Dispatcher.DispatchHandler, AbortListener {
  readonly #origin: string
  readonly #responseBytesMax: number
  readonly #abort: Abort
  readonly #callbacks: ExchangeCallbacks
  readonly #chunks: Buffer[] = []
  #length = 0
  #status = 0
  #hasEnded = false
  #headers: Readonly<Record<string, string>> = {}
  #controller: Dispatcher.DispatchController | undefined

  constructor(origin: string, request: OutgoingRequest, callbacks: ExchangeCallbacks) {
    this.#origin = origin
    this.#responseBytesMax = request.responseBytesMax
    this.#abort = request.abort ?? request.signal
    this.#callbacks = callbacks
    this.#abort.addEventListener('abort', this, { once: true })
  }

  /**
   * undici writes the request after this returns. Throwing here fails the request without writing
   * it.
   */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    const { aborted, reason } = this.#abort
    if (aborted) throw notSentError('the call was canceled while waiting for a connection', reason)
    this.#controller = controller
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Readonly<Record<string, string | string[] | undefined>>,
  ): void {
    this.#status = status
    this.#headers = isFlat(headers) ? headers : flattenHeaders(headers)
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#length += chunk.length
    this.#chunks.push(chunk)
    const limit = this.#responseBytesMax
    if (this.#length <= limit) return
    const detail = `the response from ${this.#origin} exceeds the limit of ${limit} bytes`
    controller.abort(new HoldfastError('HF_CONNECTION_LOST', { detail }))
  }

  onResponseEnd(): void {
    this.#end()
    // Most responses are a single chunk, which does not need to be copied.
    const [first = EMPTY, ...rest] = this.#chunks
    const body = rest.length === 0 ? first : Buffer.concat(this.#chunks, this.#length)
    this.#callbacks.resolve({ status: this.#status, headers: this.#headers, body })
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    this.#end()
    this.#callbacks.reject(this.#toCallError(cause))
  }

  handleEvent(): void {
    const { reason } = this.#abort
    // A request that has not started cannot be aborted, but `onRequestStart` will prevent it from
    // being written.
    if (this.#controller === undefined) this.#callbacks.reject(this.#toCallError(reason))
    else this.#controller.abort(isError(reason) ? reason : new Error('aborted'))
  }

  #toCallError(cause: unknown): HoldfastError {
    if (cause instanceof HoldfastError && cause.code === 'HF_CONNECTION_LOST') return cause
    const reason = isError(cause) ? cause.message || cause.name : String(cause)
    if (this.#controller === undefined) return notSentError(`${this.#origin}: ${reason}`, cause)
    return createError('HF_CONNECTION_LOST', `${this.#origin}: ${reason}`, cause)
  }

  #end(): void {
    // After a proxy's 407 response, undici reports both an error and the end of the response.
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#abort.removeEventListener('abort', this)
    this.#callbacks.onFinish()
  }
}

/**
 * Returns true if no header is repeated. This is the usual case, and the headers then need no copy.
 */
function isFlat(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): headers is Readonly<Record<string, string>> {
  for (const name in headers) if (typeof headers[name] !== 'string') return false
  return true
}

function flattenHeaders(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value = '']) => [name, [value].flat().join(', ')]),
  )
}

function notSentError(detail: string, cause: unknown): HoldfastError {
  return createError('HF_CALL_NOT_SENT', detail, cause)
}

function createError(code: Code, detail: string, cause: unknown): HoldfastError {
  return new HoldfastError(code, { detail, cause })
}
