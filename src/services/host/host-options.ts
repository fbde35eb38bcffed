/**
 * The options of `createServiceHost`.
 */
import type { AccessMode, PublicOptions, ServiceContext } from '../context/service-context.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { Migration } from '../../core/db/migrations/migration.ts'
import type { BrokerFactory } from '../context/broker-factory.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { World } from '../../core/base/world/world.ts'
import type { DependencySources } from '../../core/worker/dependencies.ts'
import type { EtcdOptions } from '../../extensions/leaders/declarations/settings.ts'

/** The dependencies of a service host. */
export interface HostOptions extends DependencySources {
  readonly service: Service
  readonly system: System
  readonly world: World
  /** The service's database. In a sharded service, it is the first shard. */
  readonly connections: ConnectionPool
  /**
   * The databases of a sharded service by the name of the shard, beginning with `connections`.
   *
   * @defaultValue only the first declared shard
   */
  readonly shards?: ReadonlyMap<string, ConnectionPool> | undefined
  /**
   * Returns the URL with which other shards' servers reach a shard, for moves through the admin API.
   *
   * @defaultValue none, so that those moves do not use logical replication
   */
  readonly replicationUrlOf?: ((shard: string) => string | undefined) | undefined
  /**
   * The pools of the database's streaming replicas, by a name for telemetry. The host closes them.
   *
   * @defaultValue none: the primary serves every query
   */
  readonly replicas?: ReadonlyMap<string, ConnectionPool> | undefined
  /** The service's own migrations, as returned by `readMigrations`. */
  readonly migrations: readonly Migration[]
  /** Resolves the name of a service to its origins. */
  readonly resolve: ServiceContext['resolve']
  /** Called when an upstream cannot be reached. @defaultValue none */
  readonly onUnreachable?: (target: string) => void
  /** The credentials for external services. @defaultValue none */
  readonly credentials?: ServiceContext['credentials']
  /** How `handlePublic` treats requests. @defaultValue no trusted proxies and a 5 s deadline */
  readonly public?: PublicOptions | undefined
  /** What happens to an internal request that no edge allows. @defaultValue 'enforce' */
  readonly access?: AccessMode | undefined
  /** The work that this host does, as with `HOLDFAST_ROLE`. @defaultValue 'all' */
  readonly role?: ServiceContext['role']
  /** @defaultValue the keys in `environment` */
  readonly keyring?: ServiceContext['keyring']
  /** The name, the release and the lease of this process. @defaultValue no name, and the default lease */
  readonly worker?: ServiceContext['settings']
  /** As with `HOLDFAST_SHUTDOWN_GRACE_MS`, how long running jobs may continue once draining begins. @defaultValue 5,000 */
  readonly shutdownGraceMs?: number | undefined
  /** The etcd cluster that grants the leases of leaders. @defaultValue the database grants them */
  readonly etcd?: EtcdOptions | undefined
  /**
   * `NODE_ENV`, which is empty if it is not set. An embedded database can stand in for a quorum only in
   * development, in tests, and without this option.
   */
  readonly nodeEnv?: string | undefined
  readonly onTelemetry: TelemetryListener
  /** Receives each committed event with its payload, for tests. It must not throw. @defaultValue none */
  readonly onEmitted?: ServiceContext['onEmitted']
  /** Starts the service's spans. @defaultValue none */
  readonly tracer?: ServiceContext['tracer']
  /** Receives the log lines of handlers. @defaultValue they are discarded */
  readonly logs?: ServiceContext['logs']
  readonly errorHook?: ServiceContext['errorHook']
  readonly attemptScope?: ServiceContext['attemptScope']
  /** Creates the broker that carries the service's events. @defaultValue `httpPush` */
  readonly broker?: BrokerFactory | undefined
}
