/**
 * A `fetch` for URLs that users supply (docs/library/customer-urls.md).
 *
 * Invariants:
 *   only-checked-addresses-are-connected: Every connection goes to an address that was checked. The check is part of
 *     connecting, so neither a redirect nor a DNS record that changes can pass it.
 *   safe-fetch-uses-no-proxy: No proxy is used, because it would resolve the name again.
 *   limits-cover-the-whole-fetch: The time limit covers redirects and the body, and the size limit counts decompressed
 *     bytes.
 *
 * Source: OWASP's Server-Side Request Forgery Prevention Cheat Sheet.
 */
import { lookup } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'
import { assertRunsOnNode } from '../../core/base/modules/runtime-check.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import { nodeTimers } from '../../core/base/world/node.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import {
  dependency,
  type Dependency,
  type Environment,
  type PublicCalls,
} from '../../core/model/dependency.ts'
import { isInRanges, parseAddressRange } from '../../core/http/client-address.ts'
import type { Fetch } from '../wrap/wrap-fetch.ts'

/** The limits of each request of `safeFetch`. */
export interface SafeFetchOptions {
  /** The time until the whole response has arrived. @defaultValue '15s' */
  readonly deadline?: Duration
  /** The size of the body after decompression. @defaultValue 1 MiB */
  readonly maxResponseBytes?: number
}

/** Azure serves the configuration of a machine at this public address. */
const AZURE_WIRE_SERVER = '168.63.129.16'

const closers = new WeakMap<Fetch, () => Promise<void>>()

/**
 * Declares a dependency whose instance is a `fetch` that connects only to public addresses. Use it for every URL that a
 * user has chosen. It does not retry, so call it from a job. By default, only GET and HEAD follow redirects.
 * `HOLDFAST_FETCH_ALLOW` lists further addresses or CIDR
 * ranges, such as `127.0.0.1` for a test.
 *
 * The function rejects with HF_ADDRESS_FORBIDDEN, HF_CALL_TIMEOUT or HF_RESPONSE_INVALID if a limit applies, and
 * otherwise as `fetch` does.
 *
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * const endpoints = safeFetch('endpoints', { deadline: '10s' })
 * // List `endpoints` in the `dependencies` of the worker or the service.
 * const ping = job({
 *   name: 'ping',
 *   input: z.url(),
 *   run: async ({ input, use, signal }) => void (await use(endpoints)(input, { signal })),
 * })
 */
export function safeFetch(name: string, options: SafeFetchOptions = {}): Dependency<Fetch> {
  assertKnownOptions('safeFetch', options, ['deadline', 'maxResponseBytes'])
  const { deadline = '15s', maxResponseBytes = 1_048_576 } = options
  if (!Number.isSafeInteger(maxResponseBytes) || maxResponseBytes < 1)
    throw invalidDeclaration('safeFetch', 'maxResponseBytes must be a positive integer')
  const limits = { timeoutMs: durationMs(deadline), maxResponseBytes }
  const declared = dependency(name, ({ env }) => createFetch(limits, env), {
    close: (instance) => closers.get(instance)?.(),
  })
  return Object.freeze({ ...declared, '~publicCalls': limits })
}

async function createFetch(limits: PublicCalls, env: Environment): Promise<Fetch> {
  assertRunsOnNode('`safeFetch`')
  const [undici, isAllowed] = await Promise.all([import('undici'), createAddressCheck(env)])
  const checkedLookup: LookupFunction = (host, options, callback) =>
    lookup(host, { ...options, all: true }, (error, found) => {
      const [first] = error === null ? found : []
      if (first === undefined) callback(error ?? forbiddenError(host), '')
      else if (!found.every(({ address }) => isAllowed(address))) callback(forbiddenError(host), '')
      else if (options.all === true) callback(null, found)
      else callback(null, first.address, first.family)
    })
  const connect = undici.buildConnector({
    lookup: checkedLookup,
    timeout: limits.timeoutMs,
    allowH2: false,
  })
  const dispatcher = new undici.Agent({
    // On HTTP/2, one broken connection would fail the requests of many callers.
    allowH2: false,
    // An address in the URL is not looked up.
    connect: (target, callback) =>
      isIP(target.hostname) === 0 || isAllowed(target.hostname)
        ? connect(target, callback)
        : callback(forbiddenError(target.hostname), null),
  })
  const send: Fetch = async (input, init) => {
    // The classes of the global `fetch` are not those of this copy of undici.
    const request = new Request(input, init)
    const { url, method } = request
    // Most redirects turn a POST into a GET without a body, whose success would look like a delivery.
    const isUnsafeDefault = init?.redirect === undefined && !['GET', 'HEAD'].includes(method)
    const redirect = isUnsafeDefault && request.redirect === 'follow' ? 'manual' : request.redirect
    if (!/^https?:/.test(url)) throw forbiddenError(url.slice(0, url.indexOf(':') + 1))
    const timeout = new AbortController()
    const cancelTimer = nodeTimers.after(limits.timeoutMs, () => timeout.abort())
    const signal = AbortSignal.any([request.signal, timeout.signal])
    try {
      const body = request.body && (await request.arrayBuffer())
      const options = { method, headers: [...request.headers], body, redirect, signal, dispatcher }
      return await readResponse(await undici.fetch(url, options), limits)
    } catch (error) {
      if (isError(error) && isHoldfastError(error.cause)) throw error.cause
      if (!timeout.signal.aborted) throw error
      const detail = `${new URL(url).host} did not respond completely within ${limits.timeoutMs} ms`
      throw new HoldfastError('HF_CALL_TIMEOUT', { detail })
    } finally {
      cancelTimer()
    }
  }
  closers.set(send, () => dispatcher.destroy())
  return send
}

async function createAddressCheck(env: Environment): Promise<(address: string) => boolean> {
  const { default: ipaddr } = await import('ipaddr.js')
  const listed = env['HOLDFAST_FETCH_ALLOW']?.split(',').filter((each) => each.trim() !== '') ?? []
  const ranges = listed.map((each) => {
    const range = parseAddressRange(each.trim())
    if (range !== undefined) return range
    const detail = `HOLDFAST_FETCH_ALLOW has '${each}', which is not an IP address or a CIDR range`
    throw new HoldfastError('HF_CONFIG_INVALID', { detail })
  })
  const globalUnicast = ipaddr.parseCIDR('2000::/3')
  return (text) => {
    if (isInRanges(text, ranges)) return true
    const address = ipaddr.process(text)
    if (address.range() !== 'unicast') return false
    return address.kind() === 'ipv4'
      ? address.toString() !== AZURE_WIRE_SERVER
      : address.match(globalUnicast)
  }
}

async function readResponse(
  { status, statusText, headers, body, url, redirected }: import('undici').Response,
  { maxResponseBytes }: PublicCalls,
): Promise<Response> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of body ?? []) {
    bytes += chunk.length
    if (bytes > maxResponseBytes) {
      throw new HoldfastError('HF_RESPONSE_INVALID', {
        detail: `the response of ${new URL(url).host} has more than ${maxResponseBytes} bytes`,
        fix: 'Raise `maxResponseBytes` of `safeFetch`, if such responses are expected.',
        effect: 'unknown',
      })
    }
    chunks.push(chunk)
  }
  const init = { status, statusText, headers: [...headers] }
  const response = new Response(bytes === 0 ? null : Buffer.concat(chunks), init)
  return Object.defineProperties(response, {
    url: { value: url },
    redirected: { value: redirected },
  })
}

/** The user who chose the URL may see this error, so it does not say what the name resolves to. */
function forbiddenError(host: string): HoldfastError {
  return new HoldfastError('HF_ADDRESS_FORBIDDEN', {
    detail: `'${host.slice(0, 255)}' is not a public HTTP address`,
  })
}
