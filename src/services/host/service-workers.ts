/**
 * Creates the worker of each database of a service, with the core's `createWorker`.
 */
import type { ServiceContext } from '../context/service-context.ts'
import { type ServiceExtension, toWorkerExtension } from './service-extension.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import type { World } from '../../core/base/world/world.ts'
import type { DatabaseDeclaration } from '../../core/model/executor.ts'
import type { Database } from '../../core/db/database.ts'
import type { TopicReader } from '../../core/events/consumer/topic-reader.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import type { HostOptions } from './host-options.ts'
import {
  type CreateServiceWorker,
  openSingleDatabase,
  type ServiceDatabases,
} from './service-databases.ts'
import { workOf } from '../context/service-work.ts'
import { WatchedOverrides } from '../../core/operate/overrides/watcher.ts'
import { backgroundCalls, createServiceCallFactory } from '../context/service-calls.ts'
import { createBroker } from './publishing.ts'
import { httpPush } from './http-push.ts'
import { schemaCheckOf } from '../auth/tenancy.ts'
import { ownExtension } from './service-checks.ts'
import { guardListener } from '../../core/telemetry/guard-listener.ts'
import { createWorker, type WorkerPlatform } from '../../core/worker/create-worker.ts'
import { runsJob } from '../context/role.ts'
import { withSendSpans } from '../../core/events/transport/traced-broker.ts'
import type { Platform } from '../../core/runtime/runtime.ts'

/** What a host gets from the extensions, which are above it. */
export interface HostParts extends Pick<ServiceContext, 'externalLeases' | 'parseMultipart'> {
  /** Migrations, checks, hooks and loops run in this order. */
  readonly extensions: readonly ServiceExtension[]
  /** Opens a database with the durability or the distribution that is declared. */
  readonly openDatabase: (
    connections: ConnectionPool,
    world: World,
    db: DatabaseDeclaration,
  ) => Database
  readonly verifyDurability: (
    database: Database,
    db: DatabaseDeclaration,
    nodeEnv: string | undefined,
  ) => Promise<void>
  readonly topicReaderOf: (context: ServiceContext) => TopicReader
}

/** What all databases of a service share. It is created for the first of them. */
interface Outgoing {
  readonly calls: CallFactory
  readonly broker: Broker
}

/** Returns the workers of a service, with the calls and the broker that they share. */
export function createServiceWorkers(
  options: HostOptions,
  parts: HostParts,
  shared: Pick<Platform, 'use' | 'shutdown'>,
): Outgoing & { readonly databases: ServiceDatabases } {
  const { service, system, world, role } = options
  const work = workOf(system, service)
  const overrides = new WatchedOverrides()
  let outgoing: Outgoing | undefined
  const outgoingOf = (context: ServiceContext): Outgoing =>
    (outgoing ??= {
      calls: createServiceCallFactory(context),
      broker: createBroker(context, options.broker ?? httpPush),
    })
  const usage = {
    service,
    hasReplicas: (options.replicas?.size ?? 0) > 0,
    usesKafka: options.broker?.isKafka === true,
  }
  const extensions = [
    ownExtension(({ database }) => parts.verifyDurability(database, service.db, options.nodeEnv)),
    ...parts.extensions.map((each) =>
      toWorkerExtension(each, usage, (context) => outgoingOf(context).calls),
    ),
  ]
  const create: CreateServiceWorker = (connections, shard) => {
    const onTelemetry = guardListener(options.onTelemetry, service.name)
    const [replicas] = parts.extensions.flatMap(
      (each) => each.openReplicas?.({ ...options, connections, onTelemetry }) ?? [],
    )
    const platform: WorkerPlatform<ServiceContext> = {
      ...copyOptions(options),
      ...shared,
      ...shard,
      externalLeases: parts.externalLeases,
      parseMultipart: parts.parseMultipart,
      connections,
      database: parts.openDatabase(replicas?.primary ?? connections, world, service.db),
      replicas: replicas?.router,
      overrides,
      runsJob: (name) => runsJob(role, name),
      createCalls: (context) => backgroundCalls(context, outgoingOf(context).calls),
      createTransport: (context) => ({
        broker: withSendSpans(outgoingOf(context).broker, context.tracer),
        direct: withSendSpans(httpPush(context), context.tracer),
      }),
    }
    return createWorker(work, platform, extensions)
  }
  const [several] = parts.extensions.flatMap((each) => each.openDatabases?.(options, create) ?? [])
  const databases = several ?? openSingleDatabase(options, create)
  return { databases, ...outgoingOf(databases.first.runtime) }
}

/** Returns the options that each context has as they are. */
function copyOptions(options: HostOptions) {
  const { service, system, world, migrations, resolve, onUnreachable, credentials, environment } =
    options
  const { access, role, onTelemetry, onEmitted, tracer, logs, errorHook, attemptScope } = options
  return {
    service,
    system,
    world,
    migrations,
    checkSchema: schemaCheckOf(service),
    resolve,
    ...(onUnreachable && { unreachable: onUnreachable }),
    credentials,
    environment,
    public: options.public,
    access,
    role,
    settings: options.worker,
    keyring: options.keyring,
    onTelemetry,
    onEmitted,
    tracer,
    logs,
    errorHook,
    attemptScope,
  }
}
