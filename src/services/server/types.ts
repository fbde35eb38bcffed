/**
 * The types of the server pipeline: its stages, their shared context and the state of one request.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { assert } from '../../core/base/errors/assert.ts'
import {
  accountNameOf,
  type OperationContext,
  type PublicClient,
  runInContext,
} from '../../core/telemetry/context.ts'
import {
  childTrace,
  parseTraceparent,
  readTraceBaggage,
  type Trace,
} from '../../core/telemetry/trace-context.ts'
import type { Span } from '../../core/telemetry/tracer.ts'
import type { Criticality } from '../../core/model/criticality.ts'
import { DEADLINE_MS_MAX } from '../../core/model/limits.ts'
import type { Principal } from '../../core/model/principal.ts'
import type { ActiveOverride } from '../../core/runtime/active-overrides.ts'
import { criticalities } from '../../calls/policy/admission.ts'
import type { IncomingRequest, WireResponse } from '../../core/base/world/network.ts'
import type { TimedSignal } from '../../core/base/world/wait.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { PositionSession } from '../../calls/positions/session.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import {
  priorityOfTrace,
  readCriticality,
  readUserPriority,
} from '../../calls/protocol/criticality.ts'
import {
  type Degradation,
  staleDegradation,
  worseDegradation,
} from '../../calls/protocol/degraded.ts'
import type { AccessControl } from './access-control.ts'
import type { Authentication, PresentedCredentials } from './authentication.ts'
import type { DrainState } from './drain.ts'
import type { PendingRequest, LoadMonitor, AdmittedRequest } from './load-monitor.ts'
import type { PublicPolicy } from './public-request.ts'
import { startRequestSpan } from './request-span.ts'
import type { Reply } from '../../core/http/problem-details.ts'
import type { CallableOperation, Route, Router } from './router.ts'
import { ANONYMOUS, header } from '../../core/http/headers.ts'
import type { SlowHashQueue } from '../../core/routes/slow-hash-queue.ts'
import type { Transfers } from './streaming/transfers.ts'
import type { Upload } from './streaming/upload.ts'
import type { ReceiveOptions } from '../../core/events/consumer/consumer.ts'

/** The state that all stages and requests of one service share. */
export interface ServerContext {
  readonly serviceContext: ServiceContext
  readonly router: Router
  readonly accessControl: AccessControl
  readonly publicPolicy: PublicPolicy
  readonly authentication: Authentication
  readonly drainState: DrainState
  readonly loadMonitor: LoadMonitor
  readonly slowHashes: SlowHashQueue
  readonly transfers: Transfers
  /** Makes the service's outgoing calls. */
  readonly dependencies: CallFactory
  readonly receive: EventReceiver
}

/** Handles a delivery of events. It never rejects. */
export type EventReceiver = (
  request: IncomingRequest,
  options: ReceiveOptions,
) => Promise<WireResponse>

/** The state of one request. Each stage records what it has determined and what it must release. */
export interface RequestContext {
  readonly request: IncomingRequest
  readonly trace: Trace
  /** The same object as `trace`, if the service has a tracer. */
  readonly span: Span | undefined
  readonly route: Route
  /**
   * The client's address, as returned by `clientKey`, if the request is public. It is `undefined`
   * for an internal request.
   */
  readonly publicAddress: string | undefined
  /**
   * The public client that sent the request, or that an internal caller acts for. Set by the
   * `deadline` stage.
   */
  client: PublicClient | undefined
  /** The name of the caller. Set by the `identity` stage. */
  caller: string
  /** The request with all of its headers. Only authentication, `http/` and `streaming/` may read it. */
  unrestricted: IncomingRequest
  /** The end user's credentials, if there are any. Set by the `credentials` stage. */
  credentials: PresentedCredentials | undefined
  /** The name under which an authenticated user's requests are counted, once it is known. */
  account: string | undefined
  /** The end user. Set by the `authenticate` stage. */
  principal: Principal | undefined
  /** False for the delivery of an event, and for an operation in `acrossUsers`. */
  readonly isConfinedToUser: boolean
  /** The criticality that the caller sent. Outgoing calls inherit it. */
  readonly criticality: Criticality
  /**
   * The priority within that criticality, as set by the original caller. Outgoing calls inherit it.
   */
  readonly userPriority: number | undefined
  /** When the request arrived. Stages that run before any wait also use it as the current time. */
  readonly startedMs: number
  deadline: Deadline
  /** Aborts at the deadline or when the caller disconnects. Set by the `timeout` stage. */
  timed: TimedSignal | undefined
  /**
   * Responds to the caller while the inner stages are still running. Set by the `timeout` stage.
   */
  continuation: Pick<Continuation, 'respondEarly'> | undefined
  /**
   * The number of further requests that the caller can send immediately. Set by the `quota` stage,
   * if there is a quota.
   */
  quotaRemaining: number | undefined
  /** Set by one of the two `overrides` stages, if the service has any. */
  overrides: readonly ActiveOverride[] | undefined
  /** The load monitor's record of the request. Set by the `in-flight slot` stage. */
  admitted: AdmittedRequest | undefined
  /** When the `body` stage began and ceased to wait for a public client's body, if it had to. */
  upload: { readonly sinceMs: number; untilMs?: number } | undefined
  /** The files of a route with `http.upload`. Set by the `body` stage. */
  files: Upload | undefined
  /** The request of a raw route. Set by the `body` stage. */
  rawRequest: Request | undefined
  /** What the handler of a download or of server-sent events has returned. */
  streamed: unknown
  /** The input before validation. Set by the `body` stage. */
  rawInput: unknown
  /**
   * Set by the `body` stage if the request is a webhook with a valid signature. It has the digest of
   * the body if the signature does not cover the key.
   */
  webhook:
    | { readonly eventId: string | undefined; readonly digest?: string | undefined }
    | undefined
  /** The input after validation. Set by the `input` stage. */
  input: unknown
  /** The idempotency key, or `undefined` if the operation has none. */
  key: string | undefined
  /** What the caller has written and read. The `position token` stage adds what it sent. */
  positions: PositionSession
  /** The worst degradation among the responses from dependencies. */
  degraded: Degradation | undefined
  /**
   * True once a dependency's command has been called. After that, the effect of any failure is
   * unknown.
   */
  hasCalledCommand: boolean
}

/** Runs a request through all stages. */
export type ServerPipeline = (incoming: RequestContext) => Promise<Reply>

/**
 * A hook that returns `undefined` to pass the request on. Returning a response or throwing ends the
 * request at this stage.
 */
export type OnRequest = (incoming: RequestContext) => Reply | undefined | Promise<Reply | undefined>

/**
 * A hook that runs for each request that `onRequest` passed on. `reply` is `undefined` if an inner
 * stage threw.
 */
export type OnResponse = (incoming: RequestContext, reply: Reply | undefined, nowMs: number) => void

/** A hook that converts an error from an inner stage to a response. */
export type OnError = (incoming: RequestContext, error: unknown) => Reply

/** The hooks that a stage runs for each request. */
export interface Interceptor {
  readonly onRequest?: OnRequest
  readonly onResponse?: OnResponse
  readonly onError?: OnError
  /**
   * Takes control of the inner stages, so that this stage can respond before they have finished.
   */
  readonly around?: (incoming: RequestContext, continuation: Continuation) => void
}

/** Controls the inner stages of the pipeline for one request. */
export interface Continuation {
  proceed(): void
  /**
   * Responds to the caller immediately with a response or an error, even if the inner stages are
   * still running.
   */
  respondEarly(result: Reply | Error): void
}

/** The definition of one stage. `why` explains its position in the pipeline. */
export interface Stage {
  readonly name: string
  readonly why: string
  /** The settings of this stage that cannot be configured. */
  readonly fixed?: Readonly<Record<string, number>>
  /**
   * Creates the interceptor for a service, or returns `undefined` if the service does not need this
   * stage.
   */
  readonly create: (server: ServerContext) => Interceptor | undefined
}

/**
 * Creates the context for a new request. It parses what later stages need, and never rejects the
 * request.
 */
export function createRequestContext(
  { serviceContext, router }: ServerContext,
  request: IncomingRequest,
  publicAddress?: string,
): RequestContext {
  const { clock, random } = serviceContext.world
  const { headers, method, path } = request
  const startedMs = clock.monotonicMs()
  const criticalityHeader = headers[header.criticality]
  const route = router(method, path)
  const parent = parseTraceparent(headers[header.traceparent])
  const ids = childTrace(random, parent, readTraceBaggage(headers))
  const span = startRequestSpan(serviceContext, route, parent, ids)
  // The application's HTTP instrumentation may have adopted a trace ID that a public client chose,
  // which must not determine the priority.
  const hasForeignId = publicAddress !== undefined && (span ?? ids).traceId !== ids.traceId
  return {
    request,
    trace: span ?? ids,
    span,
    route,
    publicAddress,
    client: undefined,
    caller: ANONYMOUS,
    unrestricted: request,
    credentials: undefined,
    account: undefined,
    principal: undefined,
    isConfinedToUser:
      route.kind === 'operation' &&
      !serviceContext.service.acrossUsers.includes(route.operation.name),
    criticality: readCriticality(criticalityHeader),
    userPriority: hasForeignId ? priorityOfTrace(ids.traceId) : readUserPriority(criticalityHeader),
    startedMs,
    deadline: Deadline.at(clock, startedMs + DEADLINE_MS_MAX),
    timed: undefined,
    continuation: undefined,
    quotaRemaining: undefined,
    overrides: undefined,
    admitted: undefined,
    upload: undefined,
    files: undefined,
    rawRequest: undefined,
    streamed: undefined,
    rawInput: undefined,
    webhook: undefined,
    input: undefined,
    key: undefined,
    positions: new PositionSession(),
    degraded: undefined,
    hasCalledCommand: false,
  }
}

/**
 * Returns the name under which the caller's requests are counted. A public client is counted by its
 * address, unless the server authenticated it. The `public:` prefix cannot collide with an internal
 * caller's name, because those names contain no colon.
 */
export function accountOf({ account, caller, publicAddress, request }: RequestContext): string {
  if (account !== undefined) return account
  return publicAddress === undefined ? caller : `public:${request.caller ?? publicAddress}`
}

/** Returns the context in which the request is handled and reported. */
export function operationContextOf(incoming: RequestContext): OperationContext {
  const { trace, deadline, criticality, userPriority, client, isConfinedToUser } = incoming
  const [operation, caller] = [operationNameOf(incoming), callerOf(incoming)]
  const onStaleRead = (ageMs: number): void => {
    incoming.degraded = worseDegradation(incoming.degraded, staleDegradation(ageMs))
  }
  const onReceipts = (receipts: readonly string[]): void =>
    incoming.positions.receipts.add(receipts)
  return {
    trace,
    deadline,
    criticality,
    userPriority,
    client,
    isConfinedToUser,
    operation,
    caller,
    onStaleRead,
    onReceipts,
  }
}

/** Runs `work` for the request's principal, with the deadline that the request has now. */
export function runForRequest<T>(incoming: RequestContext, work: () => T): T {
  return runInContext({ ...operationContextOf(incoming), principal: incoming.principal }, work)
}

/** Like `runForRequest`, for the code of an upload or a download. */
export function runForTransfer<T>(incoming: RequestContext, work: () => T): T {
  const { principal } = incoming
  return runInContext({ ...operationContextOf(incoming), principal, isTransfer: true }, work)
}

/** Returns whose share of the slots a transfer uses. All users of a tenant have one share. */
export function slotOwnerOf(incoming: RequestContext): string {
  const account = accountNameOf(incoming.principal)
  return account === undefined ? accountOf(incoming) : `user:${account}`
}

/** Returns the caller's name for spans and logs. */
export function callerOf({ publicAddress, caller }: RequestContext): string {
  return publicAddress !== undefined && caller === ANONYMOUS ? 'public' : caller
}

/** Returns the load monitor's view of a request. Call it only after the `route` stage. */
export function toPendingRequest(incoming: RequestContext): PendingRequest {
  const { criticality, deadline } = incoming
  const importance = criticalities.indexOf(criticality)
  return { operation: operationOf(incoming).name, untilMs: deadline.atMs, importance }
}

/** Returns the requested operation. Call it only after the `route` stage. */
export function operationOf({ route }: RequestContext): CallableOperation {
  assert(route.kind === 'operation', 'only a request for an operation passes the `route` stage')
  return route.operation
}

/**
 * Returns the operation name for telemetry, such as `orders.place`. Unknown paths are not used,
 * because they would give metrics unbounded cardinality.
 */
export function operationNameOf({ route }: RequestContext): string {
  return route.kind === 'operation' ? route.qualifiedName : route.kind
}
