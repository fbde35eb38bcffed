/**
 * Applies the policies of an edge to any function with the signature of `fetch`.
 *
 * The HTTP method and headers already say whether a request can be retried. The only required
 * option is therefore the deadline, and the wrapper is a drop-in replacement for `fetch`.
 *
 * Invariants:
 *   fetch-retries-only-repeatable-requests: A request is retried only if its method is idempotent (RFC 9110, 9.2.2) or
 *     it has an `Idempotency-Key`, and only if its body can be sent again. A stream or async iterable cannot.
 *   fetch-reads-the-whole-body: A response body is read completely within the deadline and the size limit. Otherwise
 *     the attempt fails.
 *   last-response-is-returned: If the last attempt got a response, it is returned whatever its status. Otherwise a
 *     HoldfastError is thrown. It is also thrown if an earlier attempt of a write got no response, because a later
 *     rejection does not show whether that attempt took effect.
 *   redirects-make-sending-uncertain: A failure to connect counts as not sent only if redirects are not followed.
 *     Otherwise the request may have reached a server that redirected it to the unreachable one.
 *   invalid-requests-fail-as-usual: An invalid request, such as one with a relative URL, fails as it does without the
 *     wrapper and does not count against the upstream.
 */
import { classifyHttpError } from '../client/classify-http-error.ts'
import { classifyResponse } from '../../core/http/retry-hints.ts'
import { classifyStatus, type ErrorClassification } from '../../core/http/status.ts'
import { wrapFunctions, type WrapOptions } from '../client/wrap.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import { command, contract, query } from '../model/contract.ts'
import type { BreakerOption, Concurrency } from '../model/policy.ts'
import type { Criticality } from '../../core/model/criticality.ts'
import { type Attempts, edge } from '../model/edge.ts'
import { unchecked } from '../../core/model/unchecked.ts'
import { createNodeTimerWheel, nodeClock, nodeRandom } from '../../core/base/world/node.ts'
import { applicationTracer } from '../../core/telemetry/process/joining-tracer.ts'
import type { Duration } from '../../core/base/time/duration.ts'

/** Any function with the signature of `fetch`. */
export type Fetch = (input: string | URL | Request, init?: RequestInit) => Promise<Response>

/**
 * The policy for every request. Create one wrapper per upstream, because each wrapper has its own
 * retry budget, circuit breaker and bulkhead.
 */
export interface FetchPolicy extends Partial<WrapOptions> {
  /** The maximum duration of a request, including all attempts and reading the response body. */
  readonly deadline: Duration
  /**
   * The maximum number of attempts for requests that are safe to retry.
   *
   * @defaultValue 3
   */
  readonly retry?: { readonly maxAttempts?: Attempts }
  /**
   * The circuit breaker, which rejects requests locally while most requests fail. Set it to `false`
   * to send every request.
   *
   * @defaultValue true, which opens when half of at least 20 results in the last 10 seconds are
   *   failures
   */
  readonly breaker?: boolean | Omit<BreakerOption, 'keyBy'>
  /**
   * The maximum number of requests in flight.
   *
   * @defaultValue 64 with a queue of 192. If you set a limit, the queue defaults to 16.
   */
  readonly concurrency?: number | Concurrency
  /**
   * The highest criticality that requests can have.
   *
   * @defaultValue the criticality of the request that is being handled, or 'critical'
   */
  readonly criticality?: Criticality
  /**
   * The maximum size of a response body, in bytes. A larger response is a failure.
   *
   * @defaultValue 8388608 (8 MiB)
   */
  readonly maxResponseBytes?: number
}

const OPTIONS: readonly (keyof FetchPolicy)[] = [
  'deadline',
  'retry',
  'breaker',
  'concurrency',
  'criticality',
  'maxResponseBytes',
  'name',
  'world',
  'onTelemetry',
  'classifyError',
]

const RESPONSE_BYTES_MAX = 8 * 1_048_576

/** The state of one request across its attempts. */
interface RequestState {
  readonly input: string | URL | Request
  readonly init: RequestInit | undefined
  lastResponse: Response | undefined
  /** True once an attempt was sent and no conclusive response arrived. */
  isLost: boolean
  /** The error that `fetch` threw because the request is invalid. */
  invalidRequestError: TypeError | undefined
}

const shape = { input: unchecked<RequestState>(), output: unchecked<Response>() }
const operations = {
  read: query(shape),
  idempotentWrite: command({ ...shape, idempotencyKey: 'from-caller' }),
  write: command(shape),
}

/**
 * Wraps `fetch` with a deadline, retries with a budget, a circuit breaker and a bulkhead. Responses
 * are read completely, so do not use it for endless streams.
 *
 * @throws HF_DECLARATION_INVALID if the name or the policy is invalid.
 * @example
 * const rates = wrapFetch('rates', { deadline: '800ms' })
 * const response = await rates('https://rates.example/eur')
 */
export function wrapFetch(
  name: string,
  policy: FetchPolicy,
  fetch: Fetch = globalThis.fetch,
): Fetch {
  const { deadline, retry = {}, breaker = true, maxResponseBytes = RESPONSE_BYTES_MAX } = policy
  assertKnownOptions(`wrapFetch '${name}'`, policy, OPTIONS)
  const { concurrency, criticality, ...rest } = policy
  const common = { breaker }
  const fetchEdge = edge(contract(name, operations), {
    only: 'all',
    deadline,
    ...(concurrency === undefined ? {} : { concurrency }),
    ...(criticality === undefined ? {} : { criticality }),
    ops: {
      read: { ...common, retry },
      idempotentWrite: { ...common, retry },
      write: common,
    },
  })
  const run = async (
    state: RequestState,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<Response> => {
    const started = await sendAttempt(fetch, state, signal)
    const response = await bufferResponse(started, maxResponseBytes, signal).catch(
      (error: unknown) => {
        state.isLost = true
        throw error
      },
    )
    state.lastResponse = response
    if (classifyStatus(response.status) === undefined) return response
    throw new ErrorStatusError(response)
  }
  const world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
  const functions = { read: run, idempotentWrite: run, write: run }
  const tracer = applicationTracer(rest.name ?? 'anonymous')
  const client = wrapFunctions(fetchEdge, functions, { world, classifyError, ...rest }, tracer)
  return async (input, init) => {
    const state: RequestState = {
      input,
      init,
      lastResponse: undefined,
      isLost: false,
      invalidRequestError: undefined,
    }
    const kind = selectOperation(state)
    const signal = init?.signal ?? (input instanceof Request ? input.signal : undefined)
    const outcome = await client[kind].outcome(state, { signal: signal ?? undefined })
    if (outcome.kind === 'ok') return outcome.value
    if (state.invalidRequestError !== undefined) throw state.invalidRequestError
    const { lastResponse } = state
    const isInDoubt =
      state.isLost && kind !== 'read' && lastResponse !== undefined && !isAmbiguous(lastResponse)
    if (lastResponse !== undefined && !isInDoubt) return lastResponse
    assert(outcome.kind !== 'refused', 'these operations declare no business errors')
    throw outcome.error
  }
}

/**
 * Returns true if a response does not show whether the request took effect, as with a gateway
 * timeout.
 */
function isAmbiguous({ status, headers }: Response): boolean {
  return classifyResponse(status, Object.fromEntries(headers)).kind === 'unknown'
}

/** Selects the operation, and thus the retry policy, that HTTP semantics allow for a request. */
function selectOperation({ input, init }: RequestState): keyof typeof operations {
  const request = input instanceof Request ? input : undefined
  const method = (init?.method ?? request?.method ?? 'GET').toUpperCase()
  if (method === 'GET' || method === 'HEAD' || method === 'OPTIONS') return 'read'
  if (isSingleUse(init?.body)) return 'write'
  if (method === 'PUT' || method === 'DELETE') return 'idempotentWrite'
  const headers = new Headers(init?.headers ?? request?.headers)
  return headers.has('idempotency-key') ? 'idempotentWrite' : 'write'
}

/**
 * Returns true if a body can be sent only once, which applies to streams and other async iterables.
 */
function isSingleUse(body: unknown): boolean {
  return typeof body === 'object' && body !== null && Symbol.asyncIterator in body
}

async function sendAttempt(
  fetch: Fetch,
  state: RequestState,
  signal: AbortSignal,
): Promise<Response> {
  const { input, init } = state
  state.isLost ||= state.lastResponse !== undefined && isAmbiguous(state.lastResponse)
  state.lastResponse = undefined
  try {
    return await fetch(input instanceof Request ? input.clone() : input, { ...init, signal })
  } catch (cause) {
    const isTypeError = isError(cause) && cause.name === 'TypeError'
    if (isTypeError && !isNetworkError(cause) && !isValidRequest(state)) {
      state.invalidRequestError = cause
      throw new InvalidRequestError(cause.message, { cause })
    }
    state.isLost ||= classifyHttpError(cause).kind !== 'not-sent'
    const redirect = init?.redirect ?? (input instanceof Request ? input.redirect : 'follow')
    throw new NoResponseError(cause, redirect === 'follow')
  }
}

/** A network error has a cause, and that cause is not an invalid URL. */
function isNetworkError({ cause }: TypeError): boolean {
  return cause !== undefined && Reflect.get(Object(cause), 'code') !== 'ERR_INVALID_URL'
}

/**
 * Returns true if the arguments form a valid `Request`. It is called only after a failure, because
 * some `fetch` implementations accept relative URLs, which `Request` rejects.
 */
function isValidRequest({ input, init = {} }: RequestState): boolean {
  if (input instanceof Request) return !input.bodyUsed
  try {
    // Constructing a Request would lock a stream body.
    const probeInit = isSingleUse(init.body) ? { ...init, body: null } : init
    return new Request(input, probeInit) instanceof Request
  } catch {
    return false
  }
}

/**
 * Returns the response after its body has arrived. It reads a clone, because a reconstructed
 * Response would differ from the original.
 */
async function bufferResponse(
  response: Response,
  bytesMax: number,
  signal: AbortSignal,
): Promise<Response> {
  const { body: copy } = response.clone()
  try {
    if (copy !== null) await readToEnd(copy, bytesMax, signal)
    return response
  } catch (error) {
    void response.body?.cancel(error).catch(() => undefined)
    throw error
  }
}

async function readToEnd(
  body: ReadableStream<Uint8Array>,
  bytesMax: number,
  signal: AbortSignal,
): Promise<void> {
  let length = 0
  const reader = body.getReader()
  // Some `fetch` implementations do not abort the body with the signal. Errors from a canceled
  // stream are irrelevant.
  const cancel = (): void => void reader.cancel(signal.reason).catch(() => undefined)
  signal.addEventListener('abort', cancel, { once: true })
  try {
    for (;;) {
      const { done, value } = await reader.read()
      // A canceled body looks like one that ended normally, but it is incomplete.
      signal.throwIfAborted()
      if (done) return
      length += value.length
      if (length > bytesMax) throw tooLargeError(bytesMax)
    }
  } finally {
    signal.removeEventListener('abort', cancel)
    cancel()
  }
}

function tooLargeError(bytesMax: number): HoldfastError {
  const detail = `the response is larger than the limit of ${bytesMax} bytes`
  return new HoldfastError('HF_CONNECTION_LOST', { detail })
}

/** The response has an error status. */
class ErrorStatusError extends Error {
  readonly response: Response

  constructor(response: Response) {
    super(`the response status was ${response.status}`)
    this.response = response
  }
}

/** The request is invalid and was not sent. */
class InvalidRequestError extends Error {}

/** No response arrived. */
class NoResponseError extends Error {
  readonly mayHaveRedirected: boolean

  constructor(cause: unknown, mayHaveRedirected: boolean) {
    super(isError(cause) ? cause.message : String(cause), { cause })
    this.mayHaveRedirected = mayHaveRedirected
  }
}

function classifyError(error: unknown): ErrorClassification | undefined {
  if (error instanceof InvalidRequestError) return { kind: 'denied' }
  if (error instanceof NoResponseError)
    return error.mayHaveRedirected ? { kind: 'unknown' } : classifyHttpError(error.cause)
  if (!(error instanceof ErrorStatusError)) return undefined
  const { status, headers } = error.response
  return classifyResponse(status, Object.fromEntries(headers))
}
