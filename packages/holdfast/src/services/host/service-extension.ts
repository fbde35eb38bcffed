/**
 * The interface through which a feature is attached to the core (ADR 0076).
 *
 * It is internal, and every member has a caller. `serve/extensions.ts` lists the implementations.
 */
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { FeatureTables } from '../../core/db/migrations/framework-migrations.ts'
import type { MigrateResult } from '../../core/db/migrations/migrate.ts'
import type { Migration } from '../../core/db/migrations/migration.ts'
import type { BackgroundWorker } from '../../core/runtime/background/background-worker.ts'
import type { DueWork, Heartbeat } from '../../core/runtime/background/stored-work.ts'
import type { ReplicaRouter } from '../context/replicas.ts'
import type { ServiceContext, ServiceHooks } from '../context/service-context.ts'
import type { OrphanSource } from '../../core/queue/orphans.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { Service } from '../model/service.ts'
import type { AdminOperation } from '../../core/operate/operation.ts'
import type { HostOptions } from './host-options.ts'
import type { DatabaseSnapshot } from '../../core/metrics/snapshot.ts'
import type { GaugeReader } from '../../core/metrics/gauges.ts'
import type { Target } from '../../core/operate/overrides/targets.ts'
import type { CreateDatabaseHost, ServiceDatabases } from './service-databases.ts'

/** An optional part of Holdfast, such as workflows or jobs. */
export interface Feature {
  /** Also names its rows in `hf.migration`, so it never changes. */
  readonly name: string
  /** True if a service needs the feature's tables. */
  isUsedBy(usage: FeatureUsage): boolean
  /** The features whose tables it needs too. They precede it in the list. */
  readonly requires?: readonly Feature[]
  /**
   * Numbered from 1. They follow the rules in CONTRIBUTING.md ("Changing Holdfast's tables"), and must
   * not lock the tables of the core or of other features, which the previous release is writing.
   * Every table needs a primary key, by which a partial restore is recognized.
   */
  readonly migrations: readonly Migration[]
  /** The tables with `BUCKET_COLUMN`, without their schema. Their rows move with their buckets. */
  readonly bucketTables?: readonly string[]
  /** Its other tables, which a move does not copy. */
  readonly shardTables?: readonly string[]
  /** The triggers that may stay enabled while a move inserts and deletes rows. */
  readonly moveSafeTriggers?: readonly string[]
  /** Runs when an operator announces a restore, if the feature's tables exist. */
  readonly afterRestoreSql?: string
  /** Tells the simulator when the work in its tables is due. */
  readonly dueWork?: DueWork | readonly DueWork[]
  /** A timestamp that a live process keeps renewing. The simulator advances it when it skips time. */
  readonly heartbeat?: Heartbeat
  /** Its operator actions by name, such as `workflows.retry` (`admin/registry.ts`). */
  readonly operations?: Readonly<Record<string, AdminOperation>>
  overrideTargets?(service: Service): readonly Target[]
  readonly gauges?: GaugeReader
  /** Called once for each database of a service, if the feature is among its `HostFeatures`. It must do no I/O. */
  attach?(context: ServiceContext): FeatureInstance
  /** Returns the databases of a service, if this feature spreads it over several. */
  openDatabases?(options: HostOptions, createHost: CreateDatabaseHost): ServiceDatabases | undefined
  /** Returns the router of a service's replicas, and the pool to use for its primary from then on. */
  openReplicas?(
    options: HostOptions,
    onTelemetry: TelemetryListener,
  ): { readonly router: ReplicaRouter; readonly primary: ConnectionPool } | undefined
}

/** What decides whether a service uses a feature. */
export interface FeatureUsage {
  readonly service: Service
  /** True if read replicas are configured. */
  readonly hasReplicas: boolean
  /** True if the broker is Kafka. @defaultValue false */
  readonly usesKafka?: boolean
}

/**
 * A feature on one database of a running service. Its hooks apply once it is attached. The other members
 * are called only if its tables exist, which includes a release that no longer uses the feature.
 */
export interface FeatureInstance {
  readonly hooks?: ServiceHooks
  /** Finds its due work that no live worker declares. */
  readonly orphans?: OrphanSource
  /** Runs after the migrations. An error prevents the service from starting. */
  afterMigrations?(migrated: MigrateResult): Promise<void>
  /** Creates the worker for this database. A sharded service has one on each shard. */
  createWorker?(calls: CallFactory): BackgroundWorker | undefined
  /** Creates a worker that a service has once. `context` is that of work without a shard key. */
  createServiceWorker?(context: ServiceContext, calls: CallFactory): BackgroundWorker | undefined
  /** Returns its fields of the database's snapshot. @throws HF_DB_* after at most `timeoutMs`. */
  measure?(timeoutMs: number): Promise<Partial<DatabaseSnapshot>>
}

/** The features of one host. Both lists are in order, and may have more than the service needs. */
export interface HostFeatures {
  /** Those that the service uses, and those that they require. */
  readonly used: readonly Feature[]
  /** Returns them together with those whose tables exist, which is known only when the host starts. */
  load(installed: ReadonlySet<string>): Promise<readonly Feature[]>
}

/** Returns what decides which features a host uses. */
export function usageOf({ service, replicas, broker }: HostOptions): FeatureUsage {
  return { service, hasReplicas: (replicas?.size ?? 0) > 0, usesKafka: broker?.isKafka === true }
}

/** Says for each feature whether the service needs its tables, directly or through another feature. */
export function featureTablesFor(
  features: readonly Feature[],
  usage: FeatureUsage,
): readonly FeatureTables[] {
  const used = new Set(features.filter((each) => each.isUsedBy(usage)))
  // A set's iterator also visits the elements that are added along the way.
  for (const { requires = [] } of used) for (const each of requires) used.add(each)
  return features.map((each) => ({
    name: each.name,
    migrations: each.migrations,
    isUsed: used.has(each),
  }))
}
