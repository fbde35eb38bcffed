/**
 * Runs what a service has once per database: its context, relay and background workers. A sharded
 * service has one database per shard.
 */
import { verifyTenancy } from '../execution/auth/index.ts'
import type { ServiceContext } from '../execution/context/index.ts'
import type { BackgroundWorker } from '../execution/background/index.ts'
import { expireAllLeases } from '../db/leases/index.ts'
import {
  claimSchema,
  type ConnectionPool,
  explainStandbyWait,
  migrate,
  type MigrateResult,
  verifyDurability,
} from '../db/index.ts'
import { type Broker, createRelay, type Relay } from '../events/index.ts'
import { Inspector } from './metrics/index.ts'
import { activateSubscriptions } from '../execution/outbox/index.ts'
import { verifyLinearizable } from '../features/replicas/index.ts'
import { type CallFactory, verifyKeyScopes } from '../rpc/index.ts'
import { SagaRuntime } from '../features/sagas/index.ts'
import { verifyShardTables, verifyUnsharded } from '../features/sharding/routing/index.ts'
import { guardListener } from '../telemetry/index.ts'
import type { HostOptions } from './host-options.ts'
import { checkForRestore } from './restore-check.ts'
import { openServiceDatabase } from './service-database.ts'
import { createWorkers } from './workers.ts'

/** The parts of a context that the host provides. */
export type SharedContext = Pick<ServiceContext, 'shards' | 'shard'> &
  Required<Pick<ServiceContext, 'use'>>

/** One database of a running service. */
export class DatabaseHost {
  readonly context: ServiceContext
  readonly inspector: Inspector
  readonly #options: HostOptions
  #relay: Relay | undefined
  #workers: readonly BackgroundWorker[] = []

  constructor(options: HostOptions, connections: ConnectionPool, shared: SharedContext) {
    const { service, system, world, resolve } = options
    const { database, replicas } = openServiceDatabase({ ...options, connections }, (event) =>
      onTelemetry(event),
    )
    this.#options = options
    const hasDirectory = shared.shards !== undefined && connections === options.connections
    this.inspector = new Inspector({ ...options, connections, hasDirectory }, database, replicas)
    const onTelemetry = guardListener(this.inspector.tap(options.onTelemetry), service.name)
    this.context = {
      ...shared,
      service,
      system,
      world,
      database,
      replicas,
      resolve,
      ...(options.onUnreachable === undefined ? {} : { unreachable: options.onUnreachable }),
      credentials: options.credentials,
      environment: options.environment,
      public: options.public,
      access: options.access,
      sagas: new SagaRuntime({ service, database, world, onTelemetry }),
      etcd: options.etcd,
      onTelemetry,
      onEmitted: options.onEmitted,
      tracer: options.tracer,
      logs: options.logs,
      wake: (edges) => this.#relay?.wake(edges),
    }
  }

  /** Creates the workers and the relay, which use parts that all databases of the service share. */
  attach(calls: CallFactory, broker: Broker): void {
    this.#workers = createWorkers(this.context, calls)
    this.#relay = createRelay(this.context, broker)
  }

  readonly relayHealth: Relay['health'] = () => this.#relay?.health()

  /** Checks and migrates the database. */
  async migrate(): Promise<MigrateResult> {
    const { service, database } = this.context
    return this.#explained(async () => {
      verifyLinearizable(service, database)
      await verifyDurability(database, service.db, this.#options.nodeEnv)
      await claimSchema(database, service.name)
      const migrated = await migrate(database, this.#options.migrations)
      await checkForRestore(this.context)
      await verifyTenancy(service, database)
      const hasNewerMigrations = migrated.newer.length > 0
      if (service.db.sharding === undefined) await verifyUnsharded(service, database)
      else await verifyShardTables(service, database, { hasNewerMigrations })
      // No other process can have this database open, so any previous lease holder is dead.
      if (database.exclusive) await expireAllLeases(database)
      return migrated
    })
  }

  /** Refuses a release that cannot continue the work of earlier ones, and otherwise registers it. */
  async activate(): Promise<void> {
    await this.#explained(async () => {
      for (const worker of this.#workers) await worker.verify?.()
      await verifyKeyScopes(this.context.service, this.context.database)
      await this.context.replicas?.start()
      await activateSubscriptions(this.context)
    })
  }

  start(): void {
    this.#relay?.start()
    for (const worker of this.#workers) worker.start()
  }

  async stopWorkers(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.stop()))
  }

  async stopRelay(): Promise<void> {
    await this.#relay?.stop()
  }

  async #explained<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work()
    } catch (error) {
      throw await explainStandbyWait(this.context.database, error)
    }
  }
}
