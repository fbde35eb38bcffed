/**
 * The connections to an external service. They go through the proxy that `HTTP_PROXY`, `HTTPS_PROXY`
 * and `NO_PROXY` name, and have no timeout that is shorter than the edge's deadline.
 */
import type { LookupFunction } from 'node:net'
import type { Dispatcher, Pool } from 'undici'
import { HoldfastError } from '../../core/base/errors/error.ts'

/** The parts of undici that the client uses. */
export type Undici = Pick<typeof import('undici'), 'EnvHttpProxyAgent' | 'Pool'>

/** undici's timers are this imprecise, and must not end a call before its deadline does. */
const TIMER_RESOLUTION_MS = 1_000

const PROXY_VARIABLES = ['http_proxy', 'HTTP_PROXY', 'https_proxy', 'HTTPS_PROXY']

/**
 * Creates the dispatcher for one origin. A connection that is not ready after `deadlineMs` is given
 * up, because the call that needed it has ended by then.
 *
 * @throws HF_CALL_NOT_SENT if a proxy variable is invalid.
 */
export function createExternalDispatcher(
  undici: Undici,
  origin: string,
  poolOptions: Omit<Pool.Options, 'connect'> & { readonly lookup: LookupFunction },
  deadlineMs: number,
): Dispatcher {
  const timeout = Math.ceil(deadlineMs) + TIMER_RESOLUTION_MS
  const { lookup, ...limits } = poolOptions
  const options = { ...limits, connect: { lookup, timeout } }
  const proxies = PROXY_VARIABLES.filter((name) => process.env[name])
  if (proxies.length === 0) return new undici.Pool(origin, options)
  const invalid = proxies.find((name) => !isProxyUrl(process.env[name] ?? ''))
  if (invalid !== undefined) {
    throw new HoldfastError('HF_CALL_NOT_SENT', {
      detail: `${invalid} is not a valid URL (its value is not shown)`,
      fix: 'Write it like http://proxy.internal:3128.',
    })
  }
  return new undici.EnvHttpProxyAgent({
    ...options,
    // Many proxies allow CONNECT only to port 443, so plain HTTP is forwarded instead.
    proxyTunnel: false,
    // `proxyTls` could set it too, but would make undici speak TLS to a SOCKS proxy.
    connectTimeout: timeout,
    // Without the factories, the pools that connect to the proxy would have undici's own limits.
    factory: (url, given) => new undici.Pool(url, Object.assign({}, options, given)),
    clientFactory: (url, given) =>
      new undici.Pool(url, Object.assign({ headersTimeout: timeout }, given)),
  })
}

function isProxyUrl(text: string): boolean {
  return /^(https?|socks5?):$/.test(URL.parse(text)?.protocol ?? '')
}
