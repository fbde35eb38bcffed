/**
 * The service context: everything that a service's edges need from the process that they run in.
 *
 * The host builds one context per service, in production and in the simulator. The RPC and
 * messaging code accesses the process only through it.
 */
import type { ClientSource } from '../../core/model/own-client.ts'
import type { Environment, Use } from '../../core/model/dependency.ts'
import type { ExternalCredentials } from '../../calls/model/external-credentials.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import type { ErrorEvent, TelemetryListener } from '../../core/telemetry/events.ts'
import type { LogSink } from '../../core/telemetry/logger.ts'
import type { Tracer } from '../../core/telemetry/tracer.ts'
import type { Database } from '../../core/db/database.ts'
import type { ExternalLeases } from '../../core/db/leases/lease.ts'
import type { World } from '../../core/base/world/world.ts'
import type { HandlerHooks } from '../../core/runtime/handler-hooks.ts'
import type { MultipartParser } from './multipart.ts'
import type { ReplicaRouter } from './replicas.ts'
import type { Deadline } from '../../core/base/time/deadline.ts'
import type { Role } from './role.ts'
import type { ShardRouter } from './shards.ts'
import type { OperatorOverrides } from '../../core/runtime/active-overrides.ts'

/** Holds the declarations and runtime dependencies of one running service. */
export interface ServiceContext {
  readonly service: Service
  readonly system: System
  readonly world: World
  readonly database: Database
  /** The `db` of the work that is running, which then opens its transactions (`transact`). @defaultValue none */
  readonly sqlClient?: ClientSource | undefined
  /** Routes queries to read replicas. @defaultValue none: `database` serves every query */
  readonly replicas?: ReplicaRouter | undefined
  /** Returns an application dependency. Read it with `useOf`. @defaultValue no dependencies */
  readonly use?: Use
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
  /** @defaultValue no name, and the default lease */
  readonly worker?: WorkerSettings | undefined
  /** `deadline` is set when the instance begins to drain. Running work should end by then. */
  readonly shutdown?: { deadline?: Deadline }
  /** @defaultValue 'enforce' */
  readonly access?: AccessMode | undefined
  /** What operators have paused or limited. All shards share it. @defaultValue none */
  readonly operatorOverrides?: OperatorOverrides
  /** What the features add to handlers. @defaultValue none */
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
  readonly onTelemetry: TelemetryListener
  /** Receives each committed event with its JSON payload, for tests. It must not throw. */
  readonly onEmitted?:
    | ((emitted: { readonly event: string; readonly payload: unknown }) => void)
    | undefined
  /** @defaultValue none, so that trace context is only propagated */
  readonly tracer?: Tracer | undefined
  /** Receives the lines of handlers. @defaultValue they are discarded */
  readonly logs?: LogSink | undefined
  /** Calls the application's `onError`. Use it through `reportError`. */
  readonly errorHook?: ((event: ErrorEvent) => void) | undefined
  /**
   * Notifies this process's relay that the outbox has new rows, optionally on specific edges. The
   * call is cheap. A lost notification delays delivery by at most one poll interval.
   */
  readonly wake: (edges?: readonly string[]) => void
}

/** Describes the process as a worker of the work queue. */
export interface WorkerSettings {
  /** Identifies the process in the history of attempts. It contains no space. */
  readonly name?: string | undefined
  /** Identifies the deployed code there. */
  readonly release?: string | undefined
  /** How long a lease lasts after its last renewal. Read it with `leaseMsOf`. @defaultValue 15,000 */
  readonly leaseMs?: number | undefined
  /** The most jobs and runs that it works on at once. @defaultValue see `defaultSlots` */
  readonly jobConcurrency?: number | undefined
}

/** The hooks of one feature in one running service. */
export type ServiceHooks = HandlerHooks<ServiceContext>

/**
 * What a service does with an internal request that no declared edge allows. Both modes report it
 * as an `access.denied` telemetry event. `'enforce'` denies it, and `'audit'` lets it proceed.
 */
export type AccessMode = 'enforce' | 'audit'

/** Configures how a service handles public requests. See `docs/operate/public-port.md`. */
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

/**
 * Maps external services to the secret headers to send to them. The headers never appear in logs,
 * output or diagrams.
 */
export type Credentials = ReadonlyMap<string, ExternalCredentials>
