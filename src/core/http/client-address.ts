/**
 * Identifies a public client by its IP address, for rate limits and fair sharing.
 *
 * Invariants:
 *   mapped-ipv4-is-same-client: An IPv4 address and its IPv4-mapped IPv6 form are the same client.
 *   ipv6-subnet-is-one-client: All addresses of one IPv6 /64 are the same client, because one subscriber controls all
 *     of them.
 *   forged-forwarding-is-never-used: `X-Forwarded-For` is read from right to left, up to the first address that is not
 *     a trusted proxy. Entries further left, which the client could have forged, are never used.
 */

/** A CIDR range. IPv4 ranges are stored in their IPv4-mapped form. */
export interface AddressRange {
  readonly network: bigint
  readonly hostBits: bigint
}

/** The key shared by all clients whose address the server did not report. */
const UNKNOWN = 'unknown'

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/
const MAPPED_PREFIX = 0xffffn

/** Parses `10.0.0.0/8`, `fd00::/8` or a single address. Returns `undefined` for anything else. */
export function parseAddressRange(text: string): AddressRange | undefined {
  const [, host = '', prefix] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const address = parseAddress(host)
  const bits = host.includes(':') ? 128 : 32
  const prefixBits = prefix === undefined ? bits : Number(prefix)
  if (address === undefined || prefixBits > bits) return undefined
  const hostBits = BigInt(bits - prefixBits)
  return { network: address >> hostBits, hostBits }
}

/** Returns the client's key: an IPv4 address, an IPv6 /64, or `unknown`. */
export function clientKey(
  remoteAddress: string | undefined,
  forwardedFor = '',
  trustedProxies: readonly AddressRange[] = [],
): string {
  let address = parseAddress(remoteAddress ?? '')
  if (address === undefined) return UNKNOWN
  const hops = trustedProxies.length === 0 ? [] : forwardedFor.split(',')
  while (isInAny(address, trustedProxies)) {
    const previous = parseAddress(withoutPort(hops.pop()?.trim() ?? ''))
    // The entry is missing or invalid, so the proxy itself counts as the client. Skipping the entry
    // is not safe, because the client could have forged the entries to its left.
    if (previous === undefined) break
    address = previous
  }
  return keyOf(address)
}

/** Returns true if the text is an IP address in one of the ranges. */
export function isInRanges(text: string | undefined, ranges: readonly AddressRange[]): boolean {
  const address = parseAddress(text ?? '')
  return address !== undefined && isInAny(address, ranges)
}

function isInAny(address: bigint, ranges: readonly AddressRange[]): boolean {
  return ranges.some(({ network, hostBits }) => address >> hostBits === network)
}

/** Some load balancers write `203.0.113.7:4711` or `[2001:db8::1]:4711`. */
function withoutPort(text: string): string {
  const [, ipv6, ipv4] = /^(?:\[(.+)\]|([\d.]+))(?::\d{1,5})?$/.exec(text) ?? []
  return ipv6 ?? ipv4 ?? text
}

function parseAddress(text: string): bigint | undefined {
  if (IPV4.test(text))
    return text.split('.').reduce((sum, part) => (sum << 8n) | BigInt(part), MAPPED_PREFIX)
  const [, withoutZone] = /^([\da-f:.]{2,45})(?:%[\w.-]+)?$/i.exec(text) ?? []
  // The URL parser validates the address and rewrites it with hexadecimal groups only.
  const host = URL.parse(`http://[${withoutZone ?? ''}]`)?.hostname.slice(1, -1)
  if (host === undefined) return undefined
  const [head = [], tail = []] = host.split('::').map((half) => half.split(':').filter(Boolean))
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0')
  return [...head, ...zeros, ...tail].reduce((sum, part) => (sum << 16n) | BigInt(`0x${part}`), 0n)
}

function keyOf(address: bigint): string {
  if (address >> 32n === MAPPED_PREFIX)
    return [24n, 16n, 8n, 0n].map((shift) => (address >> shift) & 0xffn).join('.')
  const groups = [112n, 96n, 80n, 64n].map((shift) => ((address >> shift) & 0xffffn).toString(16))
  return `${groups.join(':')}::/64`
}

/** Returns true if only this machine can reach the address. */
export function isLoopback(address: string): boolean {
  return address === 'localhost' || isInRanges(address, LOOPBACK)
}

const LOOPBACK = ['127.0.0.0/8', '::1'].flatMap((range) => parseAddressRange(range) ?? [])
