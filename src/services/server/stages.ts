/**
 * The server stages that run before execution. Each one passes the request on or rejects it, and
 * none has a business effect.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { describeIssues } from '../../core/model/schema.ts'
import { isStreamed } from '../../calls/model/streamed-routes.ts'
import { formatTraceparent } from '../../core/telemetry/trace-context.ts'
import { runInContext } from '../../core/telemetry/context.ts'
import type { TelemetryEvent } from '../../core/telemetry/events.ts'
import { FairSlots } from '../../core/http/fair-slots.ts'
import { devHooks } from '../../core/base/world/dev-hooks.ts'
import { TimedSignal, timerAt } from '../../core/base/world/wait.ts'
import { identifyCaller } from './access-control.ts'
import { readInput } from './body.ts'
import { invalidInputReply } from './http/invalid-input.ts'
import { isOnRawRoute } from './http/raw-route.ts'
import { describeRouteIssues, readRouteInput } from './http/route-input.ts'
import {
  accountOf,
  callerOf,
  operationContextOf,
  operationOf,
  type ServerContext,
  type RequestContext,
  toPendingRequest,
  type Interceptor,
  operationNameOf,
} from './types.ts'
import { INPUT_FAULT, shouldMarkAsInputFault } from '../../calls/protocol/input-fault.ts'
import { publicClientId, readPublicClient } from '../../core/http/public-client.ts'
import { deriveKey, readEventId, readKey } from '../../core/http/idempotency-key.ts'
import { UPLOADS_MAX } from './load-shedding.ts'
import {
  isOperatorOnly,
  problemReply,
  refusalOf,
  type Reply,
} from '../../core/http/problem-details.ts'
import { prebuildRejection } from '../../calls/protocol/prebuilt-rejections.ts'
import { lateReadError } from './streaming/upload.ts'
import { endRequestSpan } from './request-span.ts'
import type { PublicPolicy } from './public-request.ts'
import {
  publicIssues,
  validate,
  type ValidationResult,
} from '../../core/model/serialization/validate.ts'
import { header, readDeadlineMs } from '../../core/http/headers.ts'

/**
 * A placeholder for the socket limits that the listener enforces before a request exists. It lets
 * `explain` list them.
 */
export function sockets(): undefined {
  return undefined
}

/**
 * Identifies the caller. An identity that the transport authenticated takes precedence over the
 * header.
 */
export function identity(): Interceptor {
  return {
    onRequest: (incoming) => {
      incoming.caller = identifyCaller(incoming.request)
      return undefined
    },
  }
}

/**
 * Reports each response to telemetry, and returns a `traceparent` if the request had none. Event
 * deliveries report their own telemetry.
 */
export function telemetry({ serviceContext }: ServerContext): Interceptor {
  return {
    onResponse: (incoming, reply, nowMs) => {
      const { trace, span, caller, startedMs, upload } = incoming
      if (span?.isRecording === true) {
        // A request that was rejected before the `timeout` stage may have no deadline yet.
        const remainingMs = incoming.timed && Math.round(incoming.deadline.atMs - startedMs)
        devHooks.onValues?.(span, { response: reply })
        endRequestSpan(span, reply, { caller: callerOf(incoming), remainingMs })
      }
      if (reply === undefined) return
      if (incoming.route.kind !== 'events') {
        const refusal = isOnRawRoute(incoming) ? undefined : refusalOf(reply)
        const isHurried = reply.status >= 500 && incoming.client?.hasShortDeadline === true
        const event: TelemetryEvent = {
          type: 'request.completed',
          service: serviceContext.service.name,
          operation: operationNameOf(incoming),
          caller,
          status: reply.status,
          code: reply.code,
          ...(refusal === undefined ? undefined : { refusal }),
          replayed: reply.isReplayed,
          ...(isHurried ? { hasShortDeadline: true } : undefined),
          ...(upload && { uploadMs: (upload.untilMs ?? nowMs) - upload.sinceMs }),
          durationMs: nowMs - startedMs,
          traceId: trace.traceId,
        }
        if (reply.code === undefined) serviceContext.onTelemetry(event)
        else reportFailure(serviceContext, incoming, event)
      }
      const sent = incoming.request.headers[header.traceparent]
      if (sent?.includes(trace.traceId) !== true)
        reply.headers[header.traceparent] ??= formatTraceparent(trace)
    },
  }
}

/** Reports in the request's context, from which the log takes the span and the caller. */
function reportFailure(
  { onTelemetry }: ServerContext['serviceContext'],
  incoming: RequestContext,
  event: TelemetryEvent,
): void {
  runInContext(operationContextOf(incoming), () => onTelemetry(event))
}

/**
 * Converts any error to a problem document, and reports the details that only the log may contain.
 */
export function errorMapping({ serviceContext }: ServerContext): Interceptor {
  return {
    onError: (incoming, error) => {
      const { traceId } = incoming.trace
      const failure = isHoldfastError(error) ? error : unexpectedError(error)
      const isPublic = incoming.publicAddress !== undefined
      // A dependency's error reveals its address and implementation, so it is logged and hidden
      // from public clients. The exception is an idempotency key that is in progress, which
      // concerns only the caller's own request. An exception from a schema is also logged below,
      // because the schema may have a bug.
      const isDependencyError =
        isPublic &&
        isHoldfastError(failure.cause) &&
        failure.code !== 'HF_IDEMPOTENCY_KEY_IN_PROGRESS'
      // A dependency does not know that its response violated the contract, so only this service
      // can report it.
      const gotInvalidResponse = isHoldfastError(failure.cause, 'HF_RESPONSE_INVALID')
      if (
        isOperatorOnly(failure.code) ||
        isSchemaException(failure) ||
        isDependencyError ||
        gotInvalidResponse
      ) {
        const { name: service } = serviceContext.service
        const { code } = failure
        reportFailure(serviceContext, incoming, {
          type: 'error',
          service,
          operation: operationNameOf(incoming),
          code,
          error,
          traceId,
        })
      }
      const effect = incoming.hasCalledCommand ? 'unknown' : failure.effect
      const invalid = invalidInputReply(serviceContext.system.http, incoming, failure, effect)
      if (invalid !== undefined) return invalid
      const reply = problemReply(failure, traceId, {
        effect,
        isPublic,
        isSecret: isDependencyError,
      })
      if (!isPublic && reply.status >= 500 && shouldMarkAsInputFault(failure))
        reply.headers[header.fault] = INPUT_FAULT
      return reply
    },
  }
}

function isSchemaException({ code, cause }: HoldfastError): boolean {
  return code === 'HF_INPUT_INVALID' && cause !== undefined
}

function unexpectedError(cause: unknown): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', { detail: 'an unexpected error was thrown', cause })
}

/** Rejects internal requests that no declared edge allows. Public routes have no edges. */
export function access({ accessControl }: ServerContext): Interceptor {
  return {
    onRequest: ({ request, caller, route: found, publicAddress }) =>
      publicAddress === undefined ? accessControl.checkRequest(request, caller, found) : undefined,
  }
}

/** Rejects requests with an unknown path or method. */
export function route({ serviceContext }: ServerContext): Interceptor {
  return {
    onRequest: ({ request, trace, route: found }) => {
      if (found.kind === 'operation' && !found.isPublic && isStreamed(found.operation)) {
        throw new HoldfastError('HF_OPERATION_UNKNOWN', {
          detail: `${found.qualifiedName} streams files or events, which a call cannot carry`,
          fix: `Use \`fetch\` with its route, ${found.operation.http?.route}.`,
        })
      }
      if (found.kind === 'operation' || found.kind === 'events') return undefined
      const [pathname = ''] = request.path.split('?', 1)
      const requestLine = `${request.method} ${escapeText(pathname.slice(0, 200))}`
      if (found.kind === 'unknown') {
        throw new HoldfastError('HF_OPERATION_UNKNOWN', {
          detail: `${serviceContext.service.name} has no route for ${requestLine}`,
          fix: `Call an operation of its contract, using POST /${serviceContext.service.name}/OPERATION or the operation's declared route.`,
        })
      }
      const detail = `the method of ${requestLine} is not allowed. Allowed: ${found.allow}`
      const failure = new HoldfastError('HF_METHOD_NOT_ALLOWED', { detail })
      const response = problemReply(failure, trace.traceId)
      response.headers['allow'] = found.allow
      return response
    },
  }
}

/** Rejects new requests during shutdown, and counts each request until its work has ended. */
export function drain({ drainState }: ServerContext): Interceptor {
  return {
    onRequest: () => {
      drainState.enter()
      return undefined
    },
    onResponse: () => drainState.leave(),
  }
}

/** Passes event deliveries to the event consumer. */
export function events({ drainState, accessControl, receive }: ServerContext): Interceptor {
  const deliver = async ({
    request,
    deadline: requestDeadline,
  }: RequestContext): Promise<Reply> => {
    drainState.recordDeadline(requestDeadline)
    const response = await receive(request, {
      assertMayDeliver: (...delivery) => accessControl.assertMayDeliver(...delivery),
      onUnfinished: (work) => drainState.waitFor(work),
    })
    return { ...response, headers: { ...response.headers }, code: undefined, isReplayed: false }
  }
  return {
    onRequest: (incoming) => (incoming.route.kind === 'events' ? deliver(incoming) : undefined),
  }
}

/** Reads the caller's deadline, and rejects the request if it cannot finish in time. */
export function deadline({
  serviceContext,
  loadMonitor,
  publicPolicy,
}: ServerContext): Interceptor {
  const { clock } = serviceContext.world
  // Running such a request would take capacity from requests that can still finish in time.
  const rejectTooShort = prebuildRejection('HF_DEADLINE_EXPIRED', {
    detail: 'the deadline is shorter than the 90th percentile latency of this operation',
    retryHint: 'never',
  })
  const rejectQueueTooLong = prebuildRejection('HF_DEADLINE_EXPIRED', {
    detail: 'the queue on this instance is too long for the request to meet its deadline',
    retryHint: 'elsewhere',
  })
  return {
    onRequest: (incoming) => {
      const { startedMs } = incoming
      const requestedMs = acceptDeadlineMs(incoming, publicPolicy)
      // The caller's deadline started when it sent the request, not when the server read it.
      const ms = Math.max(1, requestedMs - loadMonitor.preReadDelayMs(startedMs))
      incoming.deadline = Deadline.at(clock, startedMs + ms)
      const pending = toPendingRequest(incoming)
      if (loadMonitor.unmetNeedMs(pending, startedMs) === undefined) return undefined
      // Another instance may have a shorter queue, but the service time is the same everywhere.
      return requestedMs < loadMonitor.soloMs(pending.operation, startedMs)
        ? rejectTooShort()
        : rejectQueueTooLong()
    },
  }
}

/** Returns the request's deadline in ms, and records which public client the request is for. */
function acceptDeadlineMs(incoming: RequestContext, policy: PublicPolicy): number {
  const { headers } = incoming.request
  if (incoming.publicAddress === undefined) {
    incoming.client = readPublicClient(headers[header.client])
    return readDeadlineMs(headers)
  }
  const ms = Math.min(readDeadlineMs(headers, policy.timeoutMs), policy.timeoutMs)
  const id = publicClientId(accountOf(incoming))
  incoming.client = { id, hasShortDeadline: ms < policy.timeoutMs }
  return ms
}

/** Responds to the caller when the deadline passes, even if the inner stages are still running. */
export function timeout(server: ServerContext): Interceptor {
  return {
    // A handler that ignores its signal cannot be stopped, but the caller does not wait beyond the
    // deadline. The handler's transaction has the same deadline.
    around: (incoming, continuation) => {
      incoming.continuation = continuation
      startTimeout(server, incoming, incoming.deadline.atMs - incoming.startedMs)
      runInContext(operationContextOf(incoming), () => continuation.proceed())
    },
    onResponse: ({ timed, files }) => {
      timed?.release()
      files?.stop(lateReadError())
    },
  }
}

/** Sets the timer for the request's deadline, which was `ms` away when it was set. */
export function startTimeout(
  { serviceContext, drainState }: ServerContext,
  incoming: RequestContext,
  ms: number,
): void {
  const { deadline: until, request } = incoming
  drainState.recordDeadline(until)
  const respondTimedOut = (): HoldfastError => {
    const reason = deadlineExpiredError(ms)
    incoming.continuation?.respondEarly(reason)
    return reason
  }
  const timed = new TimedSignal({ reason: respondTimedOut }, request.abort ?? request)
  // Respond even if the caller has already disconnected. Otherwise a hung handler would count
  // as in flight forever.
  const onTime = (): void => (timed.aborted ? void respondTimedOut() : timed.onTime())
  incoming.timed = timed.attachTimer(timerAt(serviceContext.world, until.atMs, { onTime }))
}

function deadlineExpiredError(ms: number): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXPIRED', {
    detail: `the handler did not finish within the caller's deadline of ${Math.round(ms)} ms`,
    effect: 'unknown',
  })
}

/**
 * Reads the body. Public and internal requests have separate limits on bodies that are still
 * arriving, so slow public clients cannot block internal calls. At the public limit, a new upload
 * evicts the oldest upload of the client that has the most.
 */
export function body(server: ServerContext): Interceptor {
  const { serviceContext } = server
  const { clock } = serviceContext.world
  const publicUploads = new FairSlots<() => void>(UPLOADS_MAX)
  let internalUploads = 0
  const reject = prebuildRejection('HF_OVERLOADED', {
    detail: `${UPLOADS_MAX} request bodies are still arriving, which is the limit`,
    retryHint: 'elsewhere',
  })
  const receiveInternal = (upload: Promise<unknown>): Promise<unknown> | typeof NO_SLOT => {
    if (internalUploads === UPLOADS_MAX) return NO_SLOT
    internalUploads += 1
    return upload.finally(() => {
      internalUploads -= 1
    })
  }
  const receivePublic = (upload: Promise<unknown>, account: string): Promise<unknown> => {
    const { promise: evicted, resolve } = Promise.withResolvers<typeof NO_SLOT>()
    const evict = (): void => resolve(NO_SLOT)
    publicUploads.add(account, evict)?.()
    return Promise.race([upload, evicted]).finally(() => publicUploads.delete(evict))
  }
  const wait = async (
    incoming: RequestContext,
    upload: Promise<unknown>,
  ): Promise<Reply | undefined> => {
    const sinceMs = clock.monotonicMs()
    if (incoming.publicAddress !== undefined) incoming.upload = { sinceMs }
    // A rejection aborts the upload, and the resulting error is irrelevant.
    upload.catch(() => {})
    try {
      const received = await (incoming.publicAddress === undefined
        ? receiveInternal(upload)
        : receivePublic(upload, accountOf(incoming)))
      return received === NO_SLOT ? reject() : storeRawInput(incoming, received)
    } finally {
      const untilMs = clock.monotonicMs()
      endPublicUpload(incoming, untilMs)
      if (incoming.admitted !== undefined) incoming.admitted.uploadMs = untilMs - sinceMs
    }
  }
  return {
    onRequest: (incoming) => {
      const isDeclared = incoming.route.kind === 'operation' && incoming.route.isPublic
      const upload = isDeclared ? readRouteInput(server, incoming) : readInput(incoming.request)
      return upload instanceof Promise ? wait(incoming, upload) : storeRawInput(incoming, upload)
    },
  }
}

/** A late body leaves calls as little time as a short deadline, which is not the callees' fault. */
function endPublicUpload({ upload, client, deadline: until }: RequestContext, nowMs: number): void {
  if (upload === undefined || client === undefined) return
  upload.untilMs = nowMs
  if (nowMs - upload.sinceMs > until.atMs - nowMs) client.hasShortDeadline = true
}

const NO_SLOT = Symbol('no upload slot')

function storeRawInput(incoming: RequestContext, rawInput: unknown): undefined {
  incoming.rawInput = rawInput
}

/** Rejects input that violates the contract. */
export function input(): Interceptor {
  return {
    onRequest: (incoming) => {
      devHooks.onValues?.(incoming.span, { input: incoming.rawInput })
      const result = validate(operationOf(incoming).input, incoming.rawInput)
      if (result instanceof Promise)
        return result.then((settled) => applyValidation(incoming, settled))
      return applyValidation(incoming, result)
    },
  }
}

function applyValidation(incoming: RequestContext, result: ValidationResult<unknown>): undefined {
  if (result.issues === undefined) {
    incoming.input = result.value
    return undefined
  }
  const issues = describeRouteIssues(incoming, result.issues)
  throw new HoldfastError('HF_INPUT_INVALID', {
    detail: describeIssues(issues),
    data: publicIssues(issues),
    cause: result.cause,
  })
}

/** Determines the idempotency key, if the command has one. */
export function key(): Interceptor {
  return {
    onRequest: (incoming) => {
      incoming.key = resolveKey(incoming)
      return undefined
    },
  }
}

function resolveKey(incoming: RequestContext): string | undefined {
  const operation = operationOf(incoming)
  const rule = operation.kind === 'query' ? undefined : operation.idempotencyKey
  if (rule === undefined) return undefined
  if (rule === 'from-caller' && incoming.webhook !== undefined)
    return readEventId(incoming.webhook.eventId)
  const sent = incoming.request.headers[header.key]
  if (sent === undefined && operation.kind === 'command' && operation.isKeyOptional)
    return undefined
  // If the contract derives the key, a header cannot override it, because the contract defines what
  // counts as a duplicate.
  return rule === 'from-caller' ? readKey(sent) : deriveKey(rule, incoming.input)
}
