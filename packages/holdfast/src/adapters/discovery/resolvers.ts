/**
 * Service discovery for a process: selects the resolver for each target and registers the process's
 * own instances.
 */
import type { Config, SystemOptions } from '../../host/index.ts'
import { unreachable } from '../../base/errors/index.ts'
import type { World } from '../../base/world/index.ts'
import { dnsLookup, createDnsClient, srvLookup } from './dns-resolver.ts'
import { connectPostgres } from '../postgres/pool.ts'
import { Registry } from './registry.ts'

/** The discovery functions that a system needs, and a method to release their resources. */
export interface Resolvers extends Pick<SystemOptions, 'lookup' | 'announce'> {
  close(): Promise<void>
}

/**
 * The size of the registry's connection pool: one connection for heartbeats and one for lookups.
 */
const POOL_SIZE = 2

/** Creates the configured resolvers. Without a registry, `announce` does nothing. */
export function createResolvers({ registryUrl }: Config, world: World): Resolvers {
  const dns = createDnsClient()
  const registry =
    registryUrl === undefined
      ? undefined
      : new Registry(connectPostgres({ url: registryUrl, poolSize: POOL_SIZE }), world)
  return {
    lookup: (target, name) => {
      switch (target.kind) {
        case 'dns':
          return dnsLookup(target, dns)
        case 'srv':
          return srvLookup(target, dns)
        case 'registry':
          // The fallback is unreachable, because configuration rejects a registry target when no
          // registry is set.
          return registry?.lookup(name) ?? (async () => ({ origins: [] }))
        default:
          return unreachable(target)
      }
    },
    announce: async (name, origin) =>
      registry === undefined ? { stop: async () => undefined } : registry.announce(name, origin),
    close: async () => registry?.close(),
  }
}
