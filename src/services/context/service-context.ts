/**
 * The service context: the `Runtime` of a service's worker, with what its calls, its server and its extensions need too.
 */
import type { Environment } from '../../core/model/dependency.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import type { ExternalLeases } from '../../core/db/leases/lease.ts'
import type { World } from '../../core/base/world/world.ts'
import type { MultipartParser } from './multipart.ts'
import type { ReplicaRouter } from './replicas.ts'
import type { Role } from './role.ts'
import type { ShardRouter } from './shards.ts'
import type { Runtime } from '../../core/runtime/runtime.ts'
import type { Credentials } from '../../calls/client/types.ts'
import type { EventRoute, EventStreamRequest } from './event-stream.ts'
import type { Transaction } from '../../core/db/database.ts'
import type { Hooks } from '../../core/runtime/handler-hooks.ts'

/** Holds the declarations and runtime dependencies of one running service. */
export interface ServiceContext extends Runtime {
  readonly service: Service
  readonly system: System
  readonly world: World
  /** Routes queries to read replicas. @defaultValue none: `database` serves every query */
  readonly replicas?: ReplicaRouter | undefined
  /**
   * Returns the origin (`http://host:port`) of a service in the system, or the origins of its
   * instances.
   *
   * @throws HF_CALL_NOT_SENT if the service has no known address.
   */
  readonly resolve: (target: string) => string | readonly string[]
  /**
   * Called when a dependency cannot be reached, because its address may have changed.
   *
   * @defaultValue none
   */
  readonly unreachable?: (target: string) => void
  /** The credentials for external services. @defaultValue none */
  readonly credentials?: Credentials | undefined
  /** The variables from which authenticators read their settings. @defaultValue none */
  readonly environment?: Environment | undefined
  /** How public requests are treated. @defaultValue the defaults of `PublicOptions` */
  readonly public?: PublicOptions | undefined
  /** @defaultValue 'all' */
  readonly role?: Role | undefined
  /** @defaultValue 'enforce' */
  readonly access?: AccessMode | undefined
  readonly hooks?: readonly ServiceHooks[]
  /** Present in a sharded service, whose contexts share it. */
  readonly shards?: ShardRouter<ServiceContext> | undefined
  /** The name of the shard that `database` is, in a sharded service. */
  readonly shard?: string | undefined
  /** Present in a context from `shards.contextFor`. */
  readonly bucket?: number | undefined
  /** The system that grants the leases of leaders. @defaultValue the database grants them */
  readonly externalLeases?: ExternalLeases | undefined
  /** Needed by a service that has uploads. */
  readonly parseMultipart?: MultipartParser | undefined
}

/** The hooks of one extension in one running service. */
export interface ServiceHooks extends Hooks<ServiceContext> {
  /** True if `guardExecutor` hides the rows of other tenants. */
  readonly confinesToTenant?: boolean
  /** Returns the body of a response with server-sent events. */
  openEventStream?(context: ServiceContext, request: EventStreamRequest): AsyncIterator<Uint8Array>
  /** Converts the result of a command with server-sent events to JSON, which is stored and becomes the `selection`. */
  storeEventStream?(
    context: ServiceContext,
    tx: Transaction,
    route: EventRoute,
    result: unknown,
  ): Promise<string>
}

/**
 * What a service does with an internal request that no declared edge allows. Both modes report it
 * as an `access.denied` telemetry event. `'enforce'` denies it, and `'audit'` lets it proceed.
 */
export type AccessMode = 'enforce' | 'audit'

/** Configures how a service handles public requests. See `docs/services/deploy.md`. */
export interface PublicOptions {
  /**
   * Addresses or CIDR ranges of the proxies whose `X-Forwarded-For` entries are trusted, such as
   * `'10.0.0.0/8'`.
   *
   * @defaultValue none: the client is the peer of the connection
   */
  readonly trustedProxies?: readonly string[]
  /**
   * The deadline of a public request, 1 to 60,000 ms. A client can only shorten it.
   *
   * @defaultValue 5,000
   */
  readonly timeoutMs?: number
}
