/**
 * The databases of a running service: one, unless a feature spreads the service over several.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { MigrateResult } from '../../core/db/migrations/migrate.ts'
import type { ServiceContext } from '../context/service-context.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import type { Server } from '../server/server.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import type { Relay } from '../../core/events/relay/relay.ts'
import { createHealth, type Health, type Phase } from './health.ts'
import type { HostOptions } from './host-options.ts'
import type { Inspector } from '../../core/metrics/inspector.ts'
import type { ServiceSnapshot } from '../../core/metrics/snapshot.ts'
import type { OverrideWatcher } from '../../core/operate/overrides/watcher.ts'

/** One database of a running service, with its context, relay and workers. */
export interface DatabaseHost {
  readonly context: ServiceContext
  readonly inspector: Inspector
  readonly overrideWatcher: OverrideWatcher
  readonly relayHealth: Relay['health']
  /** Supplies the parts that all databases of the service share. */
  attach(calls: CallFactory, broker: Broker): void
  /** Checks and migrates the database. */
  migrate(): Promise<MigrateResult>
  /** Refuses a release that cannot continue the work of earlier ones, and otherwise registers it. */
  activate(): Promise<void>
  start(): void
  stopWorkers(): Promise<void>
  stopRelay(): Promise<void>
  close(): Promise<void>
}

/** Creates the host of one database. */
export type CreateDatabaseHost = (
  connections: ConnectionPool,
  shard?: Pick<ServiceContext, 'shards' | 'shard'>,
) => DatabaseHost

/** Prepares, starts and inspects the databases of one service. */
export interface ServiceDatabases {
  readonly all: readonly DatabaseHost[]
  readonly first: DatabaseHost
  createHealth(phase: () => Phase): Health
  /** Runs the steps of a start that use the databases. Returns the migrations of one of them. */
  prepare(): Promise<MigrateResult>
  /** Starts the relays and the workers. */
  start(): void
  stopWorkers(): Promise<void>
  close(): Promise<void>
  inspect(server: Server): Promise<ServiceSnapshot>
}

/** Opens the only database of a service. @throws HF_CONFIG_INVALID (effect none) if it has `shards`. */
export function openSingleDatabase(
  { service, connections, shards }: HostOptions,
  createHost: CreateDatabaseHost,
): ServiceDatabases {
  if (shards !== undefined) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `service '${service.name}': \`shards\` needs a database that is declared with sharded()`,
    })
  }
  const host = createHost(connections)
  const { database, world } = host.context
  return {
    all: [host],
    first: host,
    createHealth: (phase) => createHealth(database, world, phase, host.relayHealth),
    async prepare() {
      const migrated = await host.migrate()
      await host.activate()
      return migrated
    },
    start: () => host.start(),
    stopWorkers: () => host.stopWorkers(),
    close: () => host.close(),
    inspect: (server) => host.inspector.inspect(server),
  }
}
