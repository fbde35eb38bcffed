/**
 * Parses `HOLDFAST_URL_<NAME>`, which gives a service's origins or says how to discover them.
 *
 * | value | endpoints |
 * |---|---|
 * | `http://a:8080` | this origin |
 * | `http://a:8080,http://b:8080` | each of these origins |
 * | `dns+http://payments.internal:8080` | each A and AAAA record of the name |
 * | `srv+http://_payments._tcp.internal` | the targets of the name's SRV records |
 */

/** How to find the endpoints of a service. */
export type EndpointConfig =
  | { readonly kind: 'origins'; readonly origins: readonly string[] }
  | { readonly kind: 'dns'; readonly host: string; readonly port: number }
  | { readonly kind: 'srv'; readonly name: string }

/** The maximum number of origins in a list. Larger fleets should use service discovery. */
const ORIGINS_MAX = 32

/** Parses an endpoint configuration. Returns `undefined` if the text is invalid. */
export function parseEndpointConfig(
  text: string,
  { allowsPath = false }: { readonly allowsPath?: boolean } = {},
): EndpointConfig | undefined {
  if (text.startsWith('dns+')) return toDnsConfig(parseOrigin(text.slice('dns+'.length)))
  if (text.startsWith('srv+')) return toSrvConfig(parseOrigin(text.slice('srv+'.length)))
  const urls = text.split(',').map((each) => each.trim())
  const origins = urls.flatMap(
    (url) => (allowsPath ? parseBaseUrl(url) : parseOrigin(url)?.origin) ?? [],
  )
  if (origins.length < urls.length || origins.length > ORIGINS_MAX) return undefined
  return { kind: 'origins', origins }
}

/**
 * Only `http:` is accepted, because discovery returns IP addresses, which certificates do not name.
 */
function toDnsConfig(url: URL | undefined): EndpointConfig | undefined {
  if (url === undefined || url.protocol !== 'http:') return undefined
  return { kind: 'dns', host: url.hostname, port: Number(url.port || 80) }
}

function toSrvConfig(url: URL | undefined): EndpointConfig | undefined {
  if (url === undefined || url.protocol !== 'http:' || url.port !== '') return undefined
  return { kind: 'srv', name: url.hostname }
}

function parseOrigin(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isOrigin = url !== undefined && /^https?:$/.test(url.protocol) && url.pathname === '/'
  return isOrigin ? url : undefined
}

/** Returns the origin and base path of an external service, without a final slash. */
function parseBaseUrl(text: string): string | undefined {
  const url = URL.parse(text)
  if (url === null || !/^https?:$/.test(url.protocol) || url.search !== '') return undefined
  if (url.username !== '' || url.password !== '') return undefined
  return `${url.origin}${url.pathname.replace(/\/$/, '')}`
}

/** An endpoint configuration that requires service discovery. */
export type DiscoveryConfig = Exclude<EndpointConfig, { readonly kind: 'origins' }>
