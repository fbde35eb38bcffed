/**
 * Service discovery through DNS address records and SRV records.
 *
 * Invariants:
 *   results-are-usable-origins: Every result is a usable origin. Records that are not usable are omitted.
 *   lowest-srv-priority-wins: Only the SRV records with the lowest priority value are used. Weights are ignored,
 *     because the edge's load balancer measures each endpoint's latency.
 *
 * Source: RFC 2782 for SRV. Rejected: `dns.lookup`, which reports no TTL and runs in the
 * four-thread pool that it shares with file system operations.
 */
import { NODATA, NOTFOUND, Resolver } from 'node:dns/promises'
import { isError } from '../../core/base/errors/is-error.ts'
import type { Lookup, LookupResult } from './discovery.ts'
import type { EndpointConfig } from './endpoint-config.ts'
import { formatOrigin } from '../../core/http/node/origin.ts'

/** The subset of the Node.js `Resolver` that this module uses. */
export interface DnsClient {
  resolve4(
    host: string,
    options: { readonly ttl: true },
  ): Promise<readonly { readonly address: string; readonly ttl: number }[]>
  resolve6(
    host: string,
    options: { readonly ttl: true },
  ): Promise<readonly { readonly address: string; readonly ttl: number }[]>
  resolveSrv(
    name: string,
  ): Promise<readonly { readonly name: string; readonly port: number; readonly priority: number }[]>
}

/** How long to wait for one name server before trying the next. */
const SERVER_MS_MAX = 1_000

/** Returns a factory of lookups that query the system's name servers. */
export function createDnsDiscovery(): (
  target: Extract<EndpointConfig, { kind: 'dns' | 'srv' }>,
) => Lookup {
  const dns = new Resolver({ timeout: SERVER_MS_MAX, tries: 2 })
  return (target) => (target.kind === 'dns' ? dnsLookup(target, dns) : srvLookup(target, dns))
}

/** Creates a lookup that returns an origin for each IPv4 and IPv6 address of a host. */
export function dnsLookup(
  { host, port }: Extract<EndpointConfig, { kind: 'dns' }>,
  dns: DnsClient,
): Lookup {
  return async () => {
    const [ipv4, ipv6] = await Promise.allSettled([
      dns.resolve4(host, { ttl: true }),
      dns.resolve6(host, { ttl: true }),
    ])
    // An IPv4 failure fails the lookup, because otherwise an incomplete address list would replace
    // the previous, complete one. IPv6 failures are tolerated, because many name servers always
    // fail AAAA queries on networks without IPv6.
    if (ipv4.status === 'rejected' && !isNoSuchRecord(ipv4.reason)) throw ipv4.reason
    const found = [ipv4, ipv6].flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
    const failed = [ipv4, ipv6].find((each) => each.status === 'rejected')
    if (found.length === 0 && failed !== undefined) throw failed.reason
    const origins = found.map(({ address }) => formatOrigin(address, port))
    return { origins, ttlMs: Math.min(...found.map(({ ttl }) => ttl * 1_000)) }
  }
}

/** Returns true if the name server responded that no such record exists. */
function isNoSuchRecord(error: unknown): boolean {
  const code: unknown = isError(error) ? Reflect.get(error, 'code') : undefined
  return code === NODATA || code === NOTFOUND
}

/** Creates a lookup that returns the targets of a name's SRV records. */
export function srvLookup(
  { name }: Extract<EndpointConfig, { kind: 'srv' }>,
  dns: DnsClient,
): Lookup {
  return async (): Promise<LookupResult> => {
    const records = await dns.resolveSrv(name)
    const lowestPriority = Math.min(...records.map(({ priority }) => priority))
    const used = records.filter(({ priority, port }) => priority === lowestPriority && port > 0)
    return { origins: used.map((record) => formatOrigin(record.name, record.port)) }
  }
}
