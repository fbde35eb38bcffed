/**
 * The sending half of HTTP: one bounded pool of connections for each origin, and the proof of what was
 * sent.
 *
 * Intuition: whether a request can have reached the callee is not read from an error's name, which
 * differs by version and platform ("ECONNRESET" comes before and after). It is seen: undici calls
 * `onRequestStart` immediately before it writes the first byte of a request to a connection, once, and
 * not at all if there is no connection. What failed before that call was not sent.
 *
 * Invariants:
 *   H1. HF_CALL_NOT_SENT only if `onRequestStart` was not called; else HF_CALL_LOST.
 *   H2. At most 64 connections and 1,024 requests for each origin; more are refused, not queued. Who
 *       waits for a connection does so within his deadline, behind the bound of his edge.
 *   H3. An aborted exchange rejects at once. If it had not started, it never will.
 *
 * Rejected: `fetch` and undici's `request`, which hide that moment; its retry and its cache, which
 * would stand below the policies of the edge; HTTP/2, where a lost stream says less (RFC 9113, 8.7).
 */
// oxlint-disable-next-line import/no-unassigned-import -- undici does not load on a Node that is too old.
import './node-version-check.ts'
import type { Dispatcher, Pool } from 'undici'
import { type Code, HoldfastError } from '../../errors/index.ts'
import {
  type Abort,
  type AbortListener,
  endOfTurn,
  nodeRandom,
  type OutgoingRequest,
  type WireResponse,
} from '../../world/index.ts'
import { sharedLookup } from './dns-lookup.ts'
import { Origins } from './origin-pools.ts'

/** Connections for each origin. One carries one request at a time. */
const CONNECTIONS_MAX = 64

/** Requests for each origin, those that wait for a connection included: fifteen wait behind each. */
const REQUESTS_MAX = 16 * CONNECTIONS_MAX

/** A connection that takes longer than this, in ms, is tried elsewhere or again. */
const CONNECT_MS_MAX = 1_000

/**
 * A connection takes no new request when it is so old, in ms: behind a name, the instances change. Less up
 * to a fifth, or all callers of an instance would come back at once.
 */
const AGE_MS_MAX = 300_000

/** The numbers of a connection over HTTP, for whoever explains a call. */
export const httpNumbers: Readonly<Record<string, number>> = {
  connectMsMax: CONNECT_MS_MAX,
  ageMsMax: AGE_MS_MAX,
  connectionsMax: CONNECTIONS_MAX,
  requestsMax: REQUESTS_MAX,
}

const lookup = sharedLookup()

/** Sends requests and reads answers. */
export class HttpClient {
  /** Created on first use, because undici takes about 100 ms to load and some services send no requests. */
  #channels: Origins<Channel> | undefined
  #closes = 0

  /** Does beforehand what the first request would wait for. */
  async prepare(): Promise<void> {
    await this.#load()
  }

  /** @throws HF_CALL_NOT_SENT, HF_CALL_LOST */
  async send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const closes = this.#closes
    const channels = this.#channels ?? (await this.#load())
    if (closes !== this.#closes) throw notSent('the network was closed meanwhile', undefined)
    const { aborted, reason } = request.abort ?? request.signal
    if (aborted) throw notSent('the caller gave up before', reason)
    const channel = channels.to(origin)
    if (typeof channel === 'string') throw notSent(channel, undefined)
    return channel.send(request)
  }

  /** Ends all connections, and with them all exchanges. */
  async close(): Promise<void> {
    this.#closes += 1
    await this.#channels?.close()
  }

  async #load(): Promise<Origins<Channel>> {
    const { Pool } = await import('undici')
    this.#channels ??= new Origins((origin) => new Channel(origin, Pool))
    return this.#channels
  }
}

/** The connections to one origin. */
class Channel {
  readonly #origin: string
  readonly #pool: Pool
  #requests = 0

  constructor(origin: string, PoolOfUndici: typeof Pool) {
    this.#origin = origin
    try {
      this.#pool = new PoolOfUndici(origin, {
        connections: CONNECTIONS_MAX,
        connect: { lookup, timeout: CONNECT_MS_MAX },
        clientTtl: AGE_MS_MAX * (0.8 + 0.2 * nodeRandom.float()),
        pipelining: 1,
        allowH2: false,
        // The signal of each request is the only clock: a second one would end a call for no reason
        // that its edge declares.
        headersTimeout: 0,
        bodyTimeout: 0,
      })
    } catch (cause) {
      throw notSent(`'${origin}' is not an origin such as http://host:port`, cause)
    }
  }

  get isIdle(): boolean {
    return this.#requests === 0
  }

  send(request: OutgoingRequest): Promise<WireResponse> {
    if (this.#requests >= REQUESTS_MAX) {
      const detail = `${this.#origin} has ${REQUESTS_MAX} requests open, which is the limit`
      return Promise.reject(notSent(detail, undefined))
    }
    this.#requests += 1
    return new Promise((resolve, reject) => {
      const exchange = new Exchange(this.#origin, request, {
        resolve,
        reject,
        // Counted until the connection is free again, which may be after the caller gave up.
        ended: () => {
          this.#requests -= 1
        },
      })
      const { method, path, headers, body } = request
      // By then the connections whose answers came in this turn are free again, and requests leave together.
      endOfTurn(() => this.#pool.dispatch({ method, path, headers, body: body ?? null }, exchange))
    })
  }

  async close(): Promise<void> {
    await this.#pool.destroy()
  }
}

const NOTHING = Buffer.alloc(0)

/** What an exchange tells the channel. */
interface Settlement {
  resolve(answer: WireResponse): void
  reject(error: HoldfastError): void
  ended(): void
}

/** One request and its answer, as undici reports them. */
class Exchange implements Dispatcher.DispatchHandler, AbortListener {
  readonly #origin: string
  readonly #answerBytesMax: number
  readonly #abort: Abort
  readonly #settlement: Settlement
  readonly #chunks: Buffer[] = []
  #length = 0
  #status = 0
  #headers: Readonly<Record<string, string>> = {}
  #controller: Dispatcher.DispatchController | undefined

  constructor(origin: string, request: OutgoingRequest, settlement: Settlement) {
    this.#origin = origin
    this.#answerBytesMax = request.answerBytesMax
    this.#abort = request.abort ?? request.signal
    this.#settlement = settlement
    this.#abort.addEventListener('abort', this, { once: true })
  }

  /** undici writes the request after this returns; what this throws ends the request unwritten. */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    const { aborted, reason } = this.#abort
    if (aborted) throw notSent('the caller gave up while it waited', reason)
    this.#controller = controller
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Readonly<Record<string, string | string[] | undefined>>,
  ): void {
    this.#status = status
    this.#headers = isFlat(headers) ? headers : flat(headers)
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#length += chunk.length
    this.#chunks.push(chunk)
    const limit = this.#answerBytesMax
    if (this.#length <= limit) return
    const detail = `the answer of ${this.#origin} is over the limit of ${limit} bytes`
    controller.abort(new HoldfastError('HF_CALL_LOST', { detail }))
  }

  onResponseEnd(): void {
    this.#end()
    // Nearly every answer is one chunk, which need not be copied.
    const [only = NOTHING, ...more] = this.#chunks
    const body = more.length === 0 ? only : Buffer.concat(this.#chunks, this.#length)
    this.#settlement.resolve({ status: this.#status, headers: this.#headers, body })
  }

  onResponseError(_controller: Dispatcher.DispatchController, cause: Error): void {
    this.#end()
    this.#settlement.reject(this.#failure(cause))
  }

  handleEvent(): void {
    const { reason } = this.#abort
    // Before it started there is nothing to abort: `onRequestStart` will refuse to write it.
    if (this.#controller === undefined) this.#settlement.reject(this.#failure(reason))
    else this.#controller.abort(reason instanceof Error ? reason : new Error('aborted'))
  }

  #failure(cause: unknown): HoldfastError {
    if (cause instanceof HoldfastError && cause.code === 'HF_CALL_LOST') return cause
    const reason = cause instanceof Error ? cause.message || cause.name : String(cause)
    if (this.#controller === undefined) return notSent(`${this.#origin}: ${reason}`, cause)
    return failure('HF_CALL_LOST', `${this.#origin}: ${reason}`, cause)
  }

  #end(): void {
    this.#abort.removeEventListener('abort', this)
    this.#settlement.ended()
  }
}

/** Nearly every answer says nothing twice, and need not be copied. */
function isFlat(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): headers is Readonly<Record<string, string>> {
  for (const name in headers) if (typeof headers[name] !== 'string') return false
  return true
}

function flat(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value = '']) => [name, [value].flat().join(', ')]),
  )
}

function notSent(detail: string, cause: unknown): HoldfastError {
  return failure('HF_CALL_NOT_SENT', detail, cause)
}

function failure(code: Code, detail: string, cause: unknown): HoldfastError {
  return new HoldfastError(code, { detail, cause })
}
