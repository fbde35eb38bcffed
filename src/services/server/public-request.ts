/**
 * The trust boundary for public requests: removes untrusted headers and identifies the client by
 * its address.
 *
 * Every public request passes through `restrict`, whether it came from the public port or from a
 * mounted `handlePublic`. The pipeline then sees only the headers on the allow list, so a header
 * that is added to the protocol later is internal until it is listed here (ADR 0032).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { type AddressRange, clientKey, parseAddressRange } from '../../core/http/client-address.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX } from '../../core/model/limits.ts'
import { header } from '../../core/http/headers.ts'
import type { PublicOptions } from '../context/service-context.ts'

/** Validated `PublicOptions`. */
export interface PublicPolicy {
  readonly trustedProxies: readonly AddressRange[]
  readonly timeoutMs: number
}

/**
 * The headers that a public client may send.
 *
 * `traceparent` is omitted because the trace ID determines which requests are shed first under
 * overload. `baggage` is omitted because internal services may trust its values, such as a tenant
 * ID.
 */
const ALLOWED_HEADERS = [
  header.contentType,
  'content-encoding',
  header.key,
  header.deadline,
  header.position,
  header.receipts,
  'grpc-timeout',
  'connect-timeout-ms',
  'x-envoy-expected-rq-timeout-ms',
] as const

/** Validates the options and fills in the defaults. @throws HF_CONFIG_INVALID (effect none) */
export function publicPolicy(options: PublicOptions = {}): PublicPolicy {
  const { trustedProxies = [], timeoutMs = DEADLINE_MS_DEFAULT } = options
  if (!(timeoutMs >= 1 && timeoutMs <= DEADLINE_MS_MAX))
    throwInvalid(`public.timeoutMs must be from 1 to ${DEADLINE_MS_MAX}, not ${timeoutMs}`)
  const ranges = trustedProxies.map(
    (text) =>
      parseAddressRange(text) ??
      throwInvalid(
        `public.trustedProxies has '${text}', which is not an IP address or a CIDR range`,
      ),
  )
  return { trustedProxies: ranges, timeoutMs }
}

function throwInvalid(detail: string): never {
  throw new HoldfastError('HF_CONFIG_INVALID', { detail })
}

/** Returns the request with the allowed headers only, and the key of the client that sent it. */
export function restrict(
  request: IncomingRequest,
  { trustedProxies }: PublicPolicy,
): { readonly request: IncomingRequest; readonly address: string } {
  const address = clientKey(
    request.remoteAddress,
    request.headers['x-forwarded-for'],
    trustedProxies,
  )
  return { request: new RestrictedRequest(request), address }
}

class RestrictedRequest implements IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: Record<string, string> = {}
  readonly abort: IncomingRequest['abort']
  /** The authenticated caller. It is set by the server's own code, never by the client. */
  readonly caller?: string
  readonly #request: IncomingRequest

  constructor(request: IncomingRequest) {
    this.method = request.method
    this.path = request.path
    this.abort = request.abort
    if (request.caller !== undefined) this.caller = request.caller
    this.#request = request
    for (const name of ALLOWED_HEADERS) {
      const value = request.headers[name]
      if (value !== undefined) this.headers[name] = value
    }
  }

  /** A getter, because adapters create the signal on first use. */
  get signal(): AbortSignal {
    return this.#request.signal
  }

  readBody(bytesMax: number): Uint8Array | Promise<Uint8Array> {
    return this.#request.readBody(bytesMax)
  }
}
