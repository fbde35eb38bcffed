/**
 * Adds credentials to the requests to an external service, and renews those that expire.
 *
 * Invariants:
 *   one-credential-renewal-at-once: A process runs at most one invocation of a source at a time. It ends within the
 *     deadline of the edge that started it, and does not depend on the call that started it.
 *   expired-credentials-are-never-used: Credentials are not used after they expire.
 *   one-resend-after-401: An attempt sends its request again at most once, after a 401 and with new credentials. A 401
 *     means that the request was not applied (RFC 9110, section 15.5.2), so this is safe for any command.
 *   renewals-are-rate-limited: A service that rejects all credentials causes one renewal per `RENEWAL_INTERVAL_MS`, and
 *     not one per call.
 *   errors-contain-no-credentials: No error contains credentials, or anything that a source threw other than a
 *     `HoldfastError`.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'
import type {
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from '../../model/external-credentials.ts'
import { describeUnknownOption } from '../../../core/model/options.ts'
import { HTTP_TOKEN } from '../../model/http-route.ts'
import type { Abort, OutgoingRequest, WireResponse } from '../../../core/base/world/network.ts'
import type { Clock } from '../../../core/base/world/world.ts'
import type { CallContext, EdgeRuntime } from '../types.ts'
import { sendFollowingRedirects } from './redirect.ts'

type Headers = Readonly<Record<string, string>>

/** Credentials are renewed when a tenth of their lifetime remains, or this much if that is less. */
const EXPIRY_MARGIN_MS_MAX = 60_000

/** The minimum time between two renewals that 401 responses cause. */
const RENEWAL_INTERVAL_MS = 5_000

/**
 * Checks the credentials that an option gives for the external services in `names`.
 *
 * @throws HF_CONFIG_INVALID for an unknown service or an invalid header.
 */
export function toCredentials(
  option: string,
  given: Readonly<Record<string, ExternalCredentials>> | undefined,
  names: readonly string[],
): ReadonlyMap<string, ExternalCredentials> {
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_CONFIG_INVALID', { detail: `${option}: ${problem}` })
  const unknown = describeUnknownOption(given ?? {}, names)
  if (unknown !== undefined) throw invalid(`each key must be an external service: ${unknown}`)
  const entries = Object.entries(given ?? {}).map(([name, credentials]) => {
    const checked = typeof credentials === 'function' ? credentials : toHeaders(credentials)
    if (checked !== undefined) return [name, checked] as const
    throw invalid(`${name} must be a function, or headers whose values are printable ASCII`)
  })
  return new Map(entries)
}

/** Sends the request of an attempt with the service's credentials. */
export async function sendWithCredentials(
  runtime: EdgeRuntime,
  call: CallContext,
): Promise<WireResponse> {
  const { request } = call
  assert(request !== undefined, 'a request must be built before it is sent')
  const credentials = runtime.caller.credentials?.get(runtime.reference.target)
  const send = async (headers: Headers): Promise<WireResponse> =>
    sendFollowingRedirects(runtime, call, addHeaders(request, headers))
  if (credentials === undefined) return sendFollowingRedirects(runtime, call, request)
  if (typeof credentials !== 'function') return send(credentials)
  const cache = cacheOf(credentials, runtime.caller.world.clock)
  const headers = await untilAborted(cache.get(runtime), request.abort)
  const response = await send(headers)
  if (response.status !== 401 || call.redirects?.mayHaveActed === true) return response
  if (!cache.discard(headers)) return response
  return send(await untilAborted(cache.get(runtime), request.abort))
}

/** The credentials of one source. */
class CredentialsCache {
  readonly #source: CredentialsSource
  readonly #clock: Clock
  #current: { readonly headers: Headers; readonly renewAtMs: number } | undefined
  #pending: Promise<Headers> | undefined
  #discardedAtMs = -Infinity

  constructor(source: CredentialsSource, clock: Clock) {
    this.#source = source
    this.#clock = clock
  }

  async get(runtime: EdgeRuntime): Promise<Headers> {
    if (this.#current !== undefined && this.#clock.monotonicMs() < this.#current.renewAtMs)
      return this.#current.headers
    this.#pending ??= this.#renew(runtime).finally(() => {
      this.#pending = undefined
    })
    return this.#pending
  }

  /** Reports that `headers` were rejected. Returns true if `get` will return different ones. */
  discard(headers: Headers): boolean {
    if (this.#current?.headers !== headers) return true
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#discardedAtMs < RENEWAL_INTERVAL_MS) return false
    this.#discardedAtMs = nowMs
    this.#current = undefined
    return true
  }

  async #renew(runtime: EdgeRuntime): Promise<Headers> {
    // The lifetime may have started at any time during the request.
    const startedMs = this.#clock.monotonicMs()
    const issued: Partial<IssuedCredentials> = Object(await invoke(this.#source, runtime))
    const { expiresInMs = Infinity } = issued
    const headers = toHeaders(issued.headers)
    if (headers === undefined || typeof expiresInMs !== 'number' || !(expiresInMs >= 0))
      throw unavailable('the function must return { headers, expiresInMs } with valid values')
    const marginMs = Math.min(expiresInMs / 10, EXPIRY_MARGIN_MS_MAX)
    this.#current = { headers, renewAtMs: startedMs + expiresInMs - marginMs }
    return headers
  }
}

/**
 * All services of a process share a source's credentials, because some providers revoke a token
 * when they issue the next. Each simulated process has its own clock.
 */
const caches = new WeakMap<CredentialsSource, WeakMap<Clock, CredentialsCache>>()

function cacheOf(source: CredentialsSource, clock: Clock): CredentialsCache {
  const byClock = caches.get(source) ?? new WeakMap<Clock, CredentialsCache>()
  const cache = byClock.get(clock) ?? new CredentialsCache(source, clock)
  caches.set(source, byClock.set(clock, cache))
  return cache
}

async function invoke(
  source: CredentialsSource,
  { caller: { world }, reference: { policy } }: EdgeRuntime,
): Promise<unknown> {
  const { deadlineMs } = policy
  const controller = new AbortController()
  const { signal } = controller
  const cancelTimer = world.timers.after(deadlineMs, () => controller.abort())
  try {
    const result = Promise.resolve(source({ signal }))
    return await untilAborted(result, signal)
  } catch (error) {
    if (signal.aborted) throw unavailable(`there was no result within ${deadlineMs} ms`)
    if (isHoldfastError(error)) throw unavailable(error.detail)
    throw unavailable(`the function threw ${isError(error) ? error.name : 'a value'}`)
  } finally {
    cancelTimer()
  }
}

function untilAborted<T>(promise: Promise<T>, abort: Abort): Promise<T> {
  return new Promise((resolve, reject) => {
    const listener = { handleEvent: () => reject(unavailable('the attempt ended first')) }
    if (abort.aborted) listener.handleEvent()
    else abort.addEventListener('abort', listener, { once: true })
    void promise.then(resolve, reject).finally(() => abort.removeEventListener('abort', listener))
  })
}

/** Returns the headers with lowercase names, or `undefined` if they cannot be sent. */
function toHeaders(given: unknown): Headers | undefined {
  if (typeof given !== 'object' || given === null) return undefined
  const entries = Object.entries(given).map(([name, value]) => [name.toLowerCase(), value] as const)
  const isValid = entries.every(
    ([name, value]) =>
      HTTP_TOKEN.test(name) && typeof value === 'string' && /^[\x20-\x7e]*$/.test(value),
  )
  return isValid && entries.length > 0 ? Object.fromEntries(entries) : undefined
}

function addHeaders(request: OutgoingRequest, extra: Headers): OutgoingRequest {
  return {
    ...request,
    headers: { ...request.headers, ...extra },
    abort: request.abort,
    get signal() {
      return request.signal
    },
  }
}

function unavailable(reason: string): HoldfastError {
  return new HoldfastError('HF_CALL_NOT_SENT', {
    detail: `the credentials could not be obtained: ${reason}`,
    fix: 'Check the credentials of the external service, and that their issuer can be reached.',
  })
}
