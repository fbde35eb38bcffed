/**
 * The RPC server, which turns a service into request handlers for a transport.
 */
import type { WireHandler } from '../../core/base/world/network.ts'
import type { ServiceContext } from '../context/service-context.ts'
import type { CallFactory, Permits } from '../../calls/client/client.ts'
import { createServiceCallFactory } from '../context/service-calls.ts'
import { AccessControl } from './access-control.ts'
import { Authentication } from './authentication.ts'
import { DrainState } from './drain.ts'
import { createRequestContext, type EventReceiver, type RequestContext } from './types.ts'
import { createServerPipeline } from './server-pipeline.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { createErrorFormatter, type ErrorFormatter } from './http/error-format.ts'
import { isOnRawRoute } from './http/raw-route.ts'
import { assertWebhookSecrets } from './http/webhook-secrets.ts'
import { LoadMonitor } from './load-monitor.ts'
import { publicPolicy, restrict } from './public-request.ts'
import { createRouter } from './router.ts'
import { SlowHashQueue } from '../../core/routes/slow-hash-queue.ts'
import { Transfers } from './streaming/transfers.ts'

/** The receiving end of a service's edges. */
export interface Server {
  /** Reads the settings of the authenticators and webhooks. @throws HF_CONFIG_INVALID */
  verify(): void
  /** Handles a request from another service in the system. Never rejects. */
  readonly handle: WireHandler
  /**
   * Handles a public request, which can use only declared routes and the headers on the allow list.
   * Never rejects.
   */
  readonly handlePublic: WireHandler
  /** Present if the system declares its own errors. `handle` and `handlePublic` already apply it. */
  readonly formatError: ErrorFormatter | undefined
  /**
   * Rejects new requests, and resolves when in-flight requests have ended or the longest accepted
   * deadline has passed.
   */
  drain(): Promise<void>
  /** Returns the number of in-flight requests. */
  inFlight(): number
  /** Returns the permits that the service's outgoing calls currently hold, by callee. */
  permits(): readonly Permits[]
  /** Makes the service's outgoing calls. Background work shares its breakers and budgets. */
  readonly calls: CallFactory
  /** Decides which internal requests the service accepts. */
  readonly accessControl: AccessControl
  readonly transfers: Transfers
}

/** Creates the RPC server of a service. Event deliveries are passed on to `receive`. */
export function createRpcServer(
  serviceContext: ServiceContext,
  receive: EventReceiver,
  dependencies: CallFactory = createServiceCallFactory(serviceContext),
): Server {
  const drainState = new DrainState(serviceContext.world)
  const loadMonitor = new LoadMonitor(serviceContext.world)
  const { basePath } = serviceContext.system.http
  const server = {
    serviceContext,
    accessControl: new AccessControl(serviceContext),
    authentication: new Authentication(serviceContext),
    drainState,
    loadMonitor,
    slowHashes: new SlowHashQueue(),
    transfers: new Transfers(serviceContext.world.timers),
    router: createRouter(serviceContext.service, 'internal', basePath),
    publicPolicy: publicPolicy(serviceContext.public),
    dependencies,
    receive,
  }
  const publicServer = {
    ...server,
    router: createRouter(serviceContext.service, 'public', basePath),
  }
  const pipeline = createServerPipeline(server)
  const formatError = createErrorFormatter(serviceContext.system.http, (error) =>
    reportError(serviceContext, 'error body', error),
  )
  const publicPipeline =
    formatError === undefined
      ? pipeline
      : async (incoming: RequestContext) => {
          const reply = await pipeline(incoming)
          const isOwn = reply.code === undefined && isOnRawRoute(incoming)
          return isOwn ? reply : formatError(incoming.unrestricted, reply)
        }
  return {
    verify: () => {
      server.authentication.start()
      assertWebhookSecrets(serviceContext.service, serviceContext.environment)
    },
    handle: (request) => {
      const incoming = createRequestContext(server, request)
      const { route } = incoming
      return route.kind === 'operation' && route.isPublic
        ? publicPipeline(incoming)
        : pipeline(incoming)
    },
    handlePublic: (untrusted) => {
      const { request, address } = restrict(untrusted, server.publicPolicy)
      const incoming = createRequestContext(publicServer, request, address)
      incoming.unrestricted = untrusted
      return publicPipeline(incoming)
    },
    formatError,
    drain: async () => {
      await Promise.all([drainState.drain(), server.transfers.drain()])
      // An upload that has just arrived has a new deadline for its transaction.
      await drainState.drain()
      loadMonitor.close()
    },
    calls: dependencies,
    transfers: server.transfers,
    accessControl: server.accessControl,
    inFlight: () => drainState.inFlight,
    permits: () => dependencies.permits(),
  }
}
