/**
 * Runs what a service has once per database: its context, relay and background workers. A sharded
 * service has one database per shard.
 */
import { verifyTenancy } from '../../services/auth/tenancy.ts'
import { runsBackground } from '../../services/context/role.ts'
import type { ServiceContext, ServiceHooks } from '../../services/context/service-context.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import { expireAllLeases } from '../db/leases/lease.ts'
import { claimSchema } from '../db/schema-owner.ts'
import { distributionOf } from '../db/distribution.ts'
import { openDurableDatabase, verifyDurability } from '../../extensions/quorum/quorum-database.ts'
import { explainStandbyWait } from '../db/standby-hint.ts'
import { listInstalledFeatures } from '../db/migrations/framework-migrations.ts'
import { markIfTruncated, REINITIALIZED_MESSAGE } from '../db/emptied-schema.ts'
import { migrate, type MigrateResult, reinitializeIfEmptied } from '../db/migrations/migrate.ts'
import type { PoolUsage } from '../db/connection.ts'
import { verifyLinearizable } from '../../services/server/linearizable.ts'
import type { Broker } from '../events/transport/broker.ts'
import { createRelay, type Relay } from '../events/relay/relay.ts'
import { eventOrphans } from '../events/relay/orphans.ts'
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { DatabaseSnapshot } from '../metrics/snapshot.ts'
import { Inspector } from '../metrics/inspector.ts'
import { measureDatabase } from '../metrics/measure-database.ts'
import { verifyClients } from '../transaction/own-client.ts'
import { activateSubscriptions } from '../transaction/outbox/subscriptions.ts'
import { verifyNoCancelableEvents } from '../transaction/outbox/cancelable-check.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import { verifyKeyScopes } from '../../services/server/verify-key-scopes.ts'
import { createLogger } from '../telemetry/logger.ts'
import { guardListener } from '../telemetry/guard-listener.ts'
import { reportError } from '../telemetry/report-error.ts'
import type { HostOptions } from '../../services/host/host-options.ts'
import { watchAtomicCommits } from './atomic-commit-check.ts'
import { OrphanMonitor } from './orphan-monitor.ts'
import { RestoreCheck } from './restore-check.ts'
import {
  type Feature,
  type FeatureInstance,
  featureTablesFor,
  type HostFeatures,
  usageOf,
} from '../../services/host/service-extension.ts'
import type { DatabaseHost } from '../../services/host/service-databases.ts'
import { OverrideWatcher } from '../operate/overrides/watcher.ts'

/** The parts of a context that the host provides. */
export type SharedContext = Pick<
  ServiceContext,
  'shards' | 'shard' | 'externalLeases' | 'parseMultipart' | 'shutdown'
> &
  Required<Pick<ServiceContext, 'use' | 'operatorOverrides'>>

/** One database of a running service. */
export class RunningDatabase implements DatabaseHost {
  readonly context: ServiceContext
  readonly inspector: Inspector
  readonly overrideWatcher: OverrideWatcher
  readonly #options: HostOptions
  readonly #features: HostFeatures
  readonly #instances = new Map<Feature, FeatureInstance>()
  readonly #hooks: ServiceHooks[] = []
  readonly #restoreCheck: RestoreCheck | undefined
  /** The features whose tables exist. They are known after the migrations. */
  #installed: readonly FeatureInstance[] = []
  #calls: CallFactory | undefined
  #isStopping = false
  #orphanMonitor: OrphanMonitor | undefined
  #relay: Relay | undefined
  #workers: readonly BackgroundWorker[] = []

  /** `options.connections` is the pool of this database. */
  constructor(options: HostOptions, features: HostFeatures, shared: SharedContext) {
    const { service, system, world, resolve } = options
    const [replicas] = features.used.flatMap(
      (each) => each.openReplicas?.(options, (event) => onTelemetry(event)) ?? [],
    )
    const database = openDurableDatabase(
      replicas?.primary ?? options.connections,
      world,
      service.db,
    )
    this.#options = options
    this.#features = features
    this.inspector = new Inspector(
      { service, system, world, poolUsage: () => this.#poolUsage() },
      (timeoutMs) => this.#measure(timeoutMs),
      replicas?.router,
    )
    const onTelemetry = guardListener(this.inspector.tap(options.onTelemetry), service.name)
    this.context = {
      ...shared,
      service,
      system,
      world,
      database,
      replicas: replicas?.router,
      resolve,
      ...(options.onUnreachable === undefined ? {} : { unreachable: options.onUnreachable }),
      credentials: options.credentials,
      environment: options.environment,
      public: options.public,
      access: options.access,
      role: options.role,
      worker: options.worker,
      hooks: this.#hooks,
      onTelemetry,
      onEmitted: options.onEmitted,
      tracer: options.tracer,
      logs: options.logs,
      errorHook: options.errorHook,
      wake: (edges) => this.#relay?.wake(edges),
    }
    this.overrideWatcher = new OverrideWatcher(this.context, shared.operatorOverrides)
    if (database.isServer === true)
      this.#restoreCheck = new RestoreCheck(this.context, () => this.#reinitialize())
    for (const each of features.used) this.#attachFeature(each)
  }

  attach(calls: CallFactory, broker: Broker): void {
    this.#calls = calls
    this.#relay = createRelay(this.context, broker)
  }

  readonly relayHealth: Relay['health'] = () => this.#relay?.health()

  async migrate(): Promise<MigrateResult> {
    const { service, database, shard, replicas } = this.context
    const distribution = distributionOf(service.db)
    return this.#explained(async () => {
      verifyRole(this.context)
      if (distribution !== undefined)
        await distribution.verifyService(service, database, replicas !== undefined)
      verifyLinearizable(service, database)
      await verifyDurability(database, service.db, this.#options.nodeEnv)
      await claimSchema(database, service.name, { jobs: service.jobs })
      const migrated = await migrate(database, this.#options.migrations, {
        features: async (installed) =>
          featureTablesFor(await this.#features.load(installed), usageOf(this.#options)),
        onReinitialized: () => createLogger(this.context).warn(REINITIALIZED_MESSAGE),
        isSchemaDefault: service.db.schemaName === undefined,
        subject: shard === undefined ? service.name : `${service.name}/${shard}`,
      })
      const names = await listInstalledFeatures(database)
      this.#installed = (await this.#features.load(names))
        .filter(({ name }) => names.has(name))
        .map((each) => this.#instances.get(each) ?? this.#attachFeature(each))
      await this.#restoreCheck?.run()
      await verifyNoCancelableEvents(database)
      for (const leak of await verifyTenancy(service, database))
        reportError(this.context, 'tenancy', leak)
      if (distribution !== undefined) await distribution.verifyTenantRole(service, database)
      for (const each of this.#installed) await each.afterMigrations?.(migrated)
      // No other process can have this database open, so any previous lease holder is dead.
      if (database.exclusive) await expireAllLeases(database)
      return migrated
    })
  }

  async activate(): Promise<void> {
    await this.#explained(async () => {
      await verifyClients(this.context)
      this.#workers = this.#createWorkers()
      for (const worker of this.#workers) await worker.verify?.()
      await verifyKeyScopes(this.context.service, this.context.database)
      await this.context.replicas?.start()
      await activateSubscriptions(this.context)
    })
  }

  start(): void {
    this.#relay?.start()
    if (this.#isStopping) return
    for (const worker of this.#workers)
      if (worker.startsInEveryRole === true || runsBackground(this.context.role)) worker.start()
  }

  async stopWorkers(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#workers.map((worker) => worker.stop()))
  }

  async stopRelay(): Promise<void> {
    await this.#relay?.stop()
  }

  async close(): Promise<void> {
    await this.context.replicas?.close()
    await this.context.database.close()
  }

  /** Continues after the tables were truncated under the running service. */
  async #reinitialize(): Promise<void> {
    const { database, service } = this.context
    // With the mark, no table has to be locked while the service uses it.
    await database.transaction({ timeoutMs: 10_000 }, markIfTruncated)
    await claimSchema(database, service.name, { jobs: service.jobs })
    if (await reinitializeIfEmptied(database))
      createLogger(this.context).warn(REINITIALIZED_MESSAGE)
  }

  #attachFeature(feature: Feature): FeatureInstance {
    const instance = feature.attach?.(this.context) ?? {}
    this.#instances.set(feature, instance)
    if (instance.hooks !== undefined) this.#hooks.push(instance.hooks)
    return instance
  }

  #createWorkers(): readonly BackgroundWorker[] {
    const calls = this.#calls
    assert(calls !== undefined, 'a database is attached before it is activated')
    const { shards, shard } = this.context
    const workers = this.#installed.flatMap((each) => each.createWorker?.(calls) ?? [])
    this.#orphanMonitor = new OrphanMonitor(this.context, [
      eventOrphans(this.context.system),
      ...this.#installed.flatMap(({ orphans }) => orphans ?? []),
    ])
    workers.push(this.overrideWatcher, this.#orphanMonitor)
    if (this.#restoreCheck !== undefined) workers.push(this.#restoreCheck)
    if (this.context.database.isServer === true) workers.push(watchAtomicCommits(this.context))
    if (shard !== shards?.all[0]?.name) return workers
    const context = shards?.unsharded ?? this.context
    const once = this.#installed.flatMap((each) => each.createServiceWorker?.(context, calls) ?? [])
    return [...workers, ...once]
  }

  #poolUsage(): PoolUsage | undefined {
    const usage = this.#options.connections.usage?.()
    const waiting = this.context.database.share?.waiting ?? 0
    return usage && { ...usage, waiting: usage.waiting + waiting }
  }

  async #measure(timeoutMs: number): Promise<DatabaseSnapshot> {
    const { database, system, service } = this.context
    const [core, ...parts] = await Promise.all([
      measureDatabase(database, system, service, timeoutMs),
      ...this.#installed.flatMap((each) => each.measure?.(timeoutMs) ?? []),
    ])
    for (const part of parts) Object.assign(core, part)
    const orphaned = this.#orphanMonitor?.counts ?? []
    return orphaned.length === 0 ? core : { ...core, orphaned }
  }

  async #explained<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work()
    } catch (error) {
      throw await explainStandbyWait(this.context.database, error)
    }
  }
}

function verifyRole({ role = 'all', service, database }: ServiceContext): void {
  if (role === 'all' || !database.exclusive) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `HOLDFAST_ROLE leaves work to other processes, but they cannot open the embedded database of '${service.name}'`,
    fix: 'Unset HOLDFAST_ROLE, or set DATABASE_URL to a PostgreSQL server.',
  })
}
