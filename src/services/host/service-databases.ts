/**
 * The databases of a running service: one, unless an extension spreads the service over several.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { MigrateResult } from '../../core/schema/migrate.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { createHealth, type Health, type Phase } from './health.ts'
import type { HostOptions } from './host-options.ts'
import type { DatabasesSnapshot } from '../metrics/snapshot.ts'
import type { Worker } from '../../core/worker/create-worker.ts'

/** The worker of one database of a running service. */
export type ServiceWorker = Worker<ServiceContext>

/** Creates the worker of one database. */
export type CreateServiceWorker = (
  connections: ConnectionPool,
  shard?: Pick<ServiceContext, 'shards' | 'shard' | 'placement'>,
) => ServiceWorker

/** Prepares, starts and inspects the databases of one service. */
export interface ServiceDatabases {
  readonly all: readonly ServiceWorker[]
  readonly first: ServiceWorker
  createHealth(phase: () => Phase): Health
  /** Runs the steps of a start that use the databases. Returns the migrations of one of them. */
  prepare(): Promise<MigrateResult>
  /** Starts the relays and the workers. */
  start(): void
  stopLoops(): Promise<void>
  close(): Promise<void>
  inspect(phase: Phase): Promise<DatabasesSnapshot>
}

/** Opens the only database of a service. @throws HF_CONFIG_INVALID (effect none) if it has `shards`. */
export function openSingleDatabase(
  { service, connections, shards }: HostOptions,
  createWorker: CreateServiceWorker,
): ServiceDatabases {
  if (shards !== undefined) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `service '${service.name}': \`shards\` needs a database that is declared with sharded()`,
    })
  }
  const worker = createWorker(connections)
  const { database, world } = worker.runtime
  return {
    all: [worker],
    first: worker,
    createHealth: (phase) => createHealth(database, world, phase, worker.relayHealth),
    async prepare() {
      const migrated = await worker.migrate()
      await worker.activate()
      return migrated
    },
    start: () => worker.start(),
    stopLoops: () => worker.stopLoops(),
    close: () => worker.close(),
    inspect: (phase) => worker.inspect(phase),
  }
}
