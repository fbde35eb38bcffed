/**
 * The interface through which a feature is attached to the core (ADR 0076).
 *
 * It is internal, and every member has a caller. `features/index.ts` lists the implementations.
 */
import type { ConnectionPool, MigrateResult } from '../db/index.ts'
import type { BackgroundWorker } from '../execution/background/index.ts'
import type { ReplicaRouter, ServiceContext, ServiceHooks } from '../execution/context/index.ts'
import type { CallFactory } from '../rpc/index.ts'
import type { TelemetryListener } from '../telemetry/index.ts'
import type { HostOptions } from './host-options.ts'
import type { DatabaseSnapshot } from './metrics/index.ts'
import type { CreateDatabaseHost, ServiceDatabases } from './service-databases.ts'

/** An optional part of Holdfast, such as sagas or schedules. */
export interface Feature {
  readonly name: string
  /** Called once for each database of every service. It must do no I/O. */
  attach?(context: ServiceContext): FeatureInstance
  /** Returns the databases of a service, if this feature spreads it over several. */
  openDatabases?(options: HostOptions, createHost: CreateDatabaseHost): ServiceDatabases | undefined
  /** Returns the router of a service's replicas, and the pool to use for its primary from then on. */
  openReplicas?(
    options: HostOptions,
    onTelemetry: TelemetryListener,
  ): { readonly router: ReplicaRouter; readonly primary: ConnectionPool } | undefined
}

/** A feature on one database of a running service. */
export interface FeatureInstance {
  readonly hooks?: ServiceHooks
  /** Runs after the migrations. An error prevents the service from starting. */
  afterMigrations?(migrated: MigrateResult): Promise<void>
  /** Creates the worker for this database. A sharded service has one on each shard. */
  createWorker?(calls: CallFactory): BackgroundWorker | undefined
  /** Creates a worker that a service has once. `context` is that of work without a shard key. */
  createServiceWorker?(context: ServiceContext, calls: CallFactory): BackgroundWorker | undefined
  /** Returns its fields of the database's snapshot. @throws HF_DB_* after at most `timeoutMs`. */
  measure?(timeoutMs: number): Promise<Partial<DatabaseSnapshot>>
}
