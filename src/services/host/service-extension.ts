/**
 * The interface through which an extension is attached to a service (ADR 0137). It adds to the `Extension` of the core
 * what only a service has: calls, roles, shards and replicas. `serve/extensions.ts` lists the implementations.
 */
import type { TableSet } from '../../core/runtime/table-set.ts'
import type {
  AdminOperation,
  AdminOperations,
  OperationCall,
  OperationTarget,
} from '../../core/operate/operation.ts'
import type { GaugeReader } from '../metrics/gauges.ts'
import type { ServiceContext, ServiceHooks } from '../context/service-context.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import type { HostOptions } from './host-options.ts'
import type { CreateServiceWorker, ServiceDatabases } from './service-databases.ts'
import type { ReplicaRouter } from '../context/replicas.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { Service } from '../model/service.ts'
import type { AttachedExtension, Extension } from '../../core/worker/extension.ts'
import type { DatabaseSnapshot } from '../metrics/snapshot.ts'
import type { BackgroundWorker } from '../../core/runtime/background/background-worker.ts'
import type { System } from '../model/system.ts'
import { placementOf } from '../../core/runtime/runtime.ts'
import { type Role, runsBackground } from '../context/role.ts'

/** An optional part of a service, such as leaders or sharding. */
export interface ServiceExtension extends TableSet {
  /** True if a service needs its tables. */
  isUsedBy(usage: ExtensionUsage): boolean
  /** Its operator actions by name, such as `shards.status`. */
  readonly operations?: Readonly<Record<string, AdminOperation<unknown, ServiceCall>>>
  readonly gauges?: GaugeReader
  /** Called once for each database of every service. It must do no I/O. */
  attach?(context: ServiceContext, calls: CallFactory): ServiceAttachment
  /** Returns the databases of a service, if this extension spreads it over several. */
  openDatabases?(
    options: HostOptions,
    createWorker: CreateServiceWorker,
  ): ServiceDatabases | undefined
  /** Returns the router of a service's replicas, and the pool to use for its primary from then on. */
  openReplicas?(
    options: HostOptions,
  ): { readonly router: ReplicaRouter; readonly primary: ConnectionPool } | undefined
}

/** What decides whether a service uses an extension. */
export interface ExtensionUsage {
  readonly service: Service
  /** True if read replicas are configured. */
  readonly hasReplicas: boolean
  /** True if the broker is Kafka. @defaultValue false */
  readonly usesKafka?: boolean
}

/** An extension on one database of a running service. Except for `hooks`, it is used only if its tables exist. */
export interface ServiceAttachment extends Pick<AttachedExtension, 'afterMigrations'> {
  readonly hooks?: ServiceHooks
  /** Creates the loop for this database. A sharded service has one on each shard. */
  createLoop?(): ServiceLoop | undefined
  /** Creates a loop that a service has once. `context` is that of work without a shard key. */
  createServiceLoop?(context: ServiceContext, calls: CallFactory): ServiceLoop | undefined
  /** Returns its fields of the database's snapshot. @throws HF_DB_* after at most `timeoutMs`. */
  measure?(timeoutMs: number): Promise<Partial<DatabaseSnapshot>>
}

/** Background work of an extension. */
export interface ServiceLoop extends BackgroundWorker {
  /** @defaultValue it is always verified, but starts only in a role that runs all background work */
  readonly startsInEveryRole?: boolean
}

/** The target of an operator action on a service. */
export interface ServiceTarget extends OperationTarget {
  readonly system: System
  readonly service: Service
  /** Present together with `running`. */
  readonly serviceDatabases?: ServiceDatabases
}

/** One request for an operator action on a service. */
export type ServiceCall = OperationCall & ServiceTarget

/** The operations of an extension with the given results, by name. */
export type ServiceOperations<Results> = AdminOperations<Results, ServiceCall>

/** Returns an extension in the form that the worker of one database takes. */
export function toWorkerExtension(
  extension: ServiceExtension,
  usage: ExtensionUsage,
  callsOf: (context: ServiceContext) => CallFactory,
): Extension<ServiceContext> {
  return {
    tables: { set: extension, isUsed: extension.isUsedBy(usage) },
    attach(context) {
      const calls = callsOf(context)
      const attached = extension.attach?.(context, calls) ?? {}
      const createLoops = (): readonly BackgroundWorker[] => {
        const placement = placementOf(context)
        const keyless = context.shards?.unsharded ?? context
        const once = placement.isFirst ? attached.createServiceLoop?.(keyless, calls) : undefined
        return [attached.createLoop?.(), once].flatMap((each) =>
          each ? inRole(each, context.role) : [],
        )
      }
      return { ...attached, createLoops }
    },
  }
}

function inRole(loop: ServiceLoop, role: Role | undefined): BackgroundWorker {
  if (loop.startsInEveryRole === true || runsBackground(role)) return loop
  return { verify: async () => loop.verify?.(), start() {}, stop: () => loop.stop() }
}
