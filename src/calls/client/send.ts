/**
 * The client stages that build the request of an attempt, send it, and classify network failures.
 *
 * Invariants:
 *   attempt-leaves-no-timer: An attempt leaves no timer behind.
 *   only-not-sent-timeouts-fail: A timeout has the outcome `failed` only if the network reports that nothing was sent.
 */
import { encodePrincipal } from '../../core/runtime/principal.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import {
  childTraceparent,
  formatTraceparent,
  type TraceBaggage,
} from '../../core/telemetry/trace-context.ts'
import type { OutgoingRequest, WireResponse } from '../../core/base/world/network.ts'
import type { Random } from '../../core/base/world/world.ts'
import { TimedSignal, type TimeoutReason, timerAt } from '../../core/base/world/wait.ts'
import { utf8 } from '../../core/base/world/node.ts'
import { formatToken } from '../positions/token.ts'
import { NO_RECEIPTS } from '../positions/receipts.ts'
import { receivePositions } from './positions.ts'
import { sendWithCredentials } from './external/credentials.ts'
import { toExternalRequest } from './external/envelope.ts'
import { createRequestEncoder } from './request-target.ts'
import {
  type AbortableRequest,
  type EdgeRuntime,
  type CallResult,
  createFailure,
  failureFromError,
  type CallContext,
  type Interceptor,
  createTimeoutFailure,
} from './types.ts'
import { writeCriticality } from '../protocol/criticality.ts'
import { internalOptionsOf } from './internal-options.ts'
import { writeKey } from '../../core/http/idempotency-key.ts'
import { writePublicClient } from '../../core/http/public-client.ts'

/**
 * The maximum size of a response body. Parsing a larger one would block the event loop for too
 * long.
 */
export const RESPONSE_BYTES_MAX = 8_388_608

/** Builds the request and its headers. */
export function headersStage(runtime: EdgeRuntime): Interceptor {
  const { name, world, isExternal } = runtime.caller
  const { target, operation } = runtime.reference
  const encode = createRequestEncoder(runtime)
  const isInternal = !isExternal(target)
  const callee = isInternal ? target : undefined
  const hasGeneratedKeys =
    isInternal && operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
  return {
    onRequest: (call) => {
      const { method, path, body: text } = call.encoded ?? encode(call.input)
      // Headers with default values are omitted, because each one costs time on every call. The
      // names are literals instead of `header` constants, because computed keys make the object
      // slower to create.
      const fields: Record<string, string> = {
        'holdfast-deadline-ms': String(call.attemptMs),
        'holdfast-caller': name,
      }
      const criticality = writeCriticality(call.criticality, call.userPriority)
      if (criticality !== undefined) fields['holdfast-criticality'] = criticality
      if (call.trace.traceBaggage !== undefined)
        addBaggageHeaders(fields, call.trace.traceBaggage, isInternal)
      if (text !== undefined) fields['content-type'] = 'application/json'
      const generated = hasGeneratedKeys ? describeGeneratedKey(call) : undefined
      if (generated !== undefined) fields['holdfast-key-generated'] = generated
      addTraceHeaders(fields, call, world.random)
      if (call.client !== undefined && isInternal)
        fields['holdfast-client'] = writePublicClient(call.client)
      if (call.principal !== undefined)
        fields['holdfast-principal'] = encodePrincipal(call.principal)
      if (call.positions !== undefined && call.positions.sent.size > 0)
        fields['holdfast-position'] = formatToken(call.positions.sent)
      const receipts = call.positions?.receipts?.join(',')
      // A service knows whether its system has a read-your-writes query, and otherwise saves the header.
      if (call.positions !== undefined && (receipts || runtime.caller.initialToken?.size !== 0))
        fields['holdfast-receipts'] = receipts || NO_RECEIPTS
      if (call.key !== undefined) fields['idempotency-key'] = writeKey(call.key)
      const body = text === undefined ? undefined : utf8(text)
      const request = { method, path, headers: fields, body, callee }
      call.request = new OutboundRequest(
        call,
        isInternal ? request : toExternalRequest(runtime, call, request),
      )
      return undefined
    },
  }
}

/** A random key is transient, because only the attempts of its call know it. */
function describeGeneratedKey({ key, options }: CallContext): 'true' | 'transient' | undefined {
  if (key === undefined) return undefined
  const { isKeyGenerated, isKeyTransient } = internalOptionsOf(options)
  if (options.idempotencyKey === undefined || isKeyTransient === true) return 'transient'
  return isKeyGenerated === true ? 'true' : undefined
}

/**
 * Adds the trace headers. Each attempt has its own span ID, and later attempts also send the call
 * ID.
 */
function addTraceHeaders(fields: Record<string, string>, call: CallContext, random: Random): void {
  const { attempt, trace, attemptSpan } = call
  // An ID is drawn even if the attempt has a span, so that tracing does not change a simulation.
  const drawn = attempt === 1 ? formatTraceparent(trace) : childTraceparent(random, trace)
  fields['traceparent'] = attemptSpan === undefined ? drawn : formatTraceparent(attemptSpan)
  if (attempt === 1) return
  fields['holdfast-attempt'] = String(attempt)
  fields['holdfast-call-id'] = trace.spanId
}

/**
 * Adds `tracestate` and `baggage`. Baggage is not sent to external services, because it may
 * identify a tenant.
 */
function addBaggageHeaders(
  fields: Record<string, string>,
  { tracestate, baggage }: TraceBaggage,
  isInternal: boolean,
): void {
  if (tracestate !== undefined) fields['tracestate'] = tracestate
  if (baggage !== undefined && isInternal) fields['baggage'] = baggage
}

/** Sends the request and waits for the response until the attempt times out. */
export function transportStage(runtime: EdgeRuntime): Interceptor {
  const { world } = runtime.caller
  const isExternal = runtime.caller.isExternal(runtime.reference.target)
  return {
    start: (call) => {
      const request = requestOf(call)
      request.abort.attachTimer(timerAt(world, call.nowMs + call.attemptMs, request.abort))
      return isExternal
        ? sendWithCredentials(runtime, call)
        : world.network.send(call.origin, request)
    },
    onResolved: (call, response: WireResponse) => {
      requestOf(call).abort.release()
      call.response = response
      if (call.positions !== undefined) receivePositions(call.positions, response)
      return undefined
    },
    onRejected: (call, error) => {
      const { abort } = requestOf(call)
      const result = classifyNetworkError(runtime, call, error, abort)
      abort.release()
      return result
    },
  }
}

function requestOf({ request }: CallContext): AbortableRequest {
  assert(request !== undefined, 'a request must be built before it is sent')
  return request
}

/**
 * An outgoing request and its timeout. The `AbortSignal` is created only if the network uses it.
 */
class OutboundRequest implements AbortableRequest, TimeoutReason {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly withheldHeaders: OutgoingRequest['withheldHeaders']
  readonly external: OutgoingRequest['external']
  readonly workflowAttempt: OutgoingRequest['workflowAttempt']
  readonly body: Uint8Array | undefined
  readonly responseBytesMax: number = RESPONSE_BYTES_MAX
  readonly callee: string | undefined
  readonly #call: CallContext
  readonly #abort: TimedSignal

  constructor(
    call: CallContext,
    init: Omit<OutgoingRequest, 'abort' | 'signal' | 'responseBytesMax'>,
  ) {
    this.method = init.method
    this.path = init.path
    this.headers = init.headers
    this.withheldHeaders = init.withheldHeaders
    this.external = init.external
    this.workflowAttempt = call.workflowAttempt
    this.body = init.body
    this.callee = init.callee
    this.#call = call
    this.#abort = new TimedSignal(this, call.abort)
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  get abort(): TimedSignal {
    return this.#abort
  }

  /**
   * Creates the timeout error on demand, because an error costs more CPU than the rest of the
   * attempt.
   */
  reason(): HoldfastError {
    return new HoldfastError('HF_CALL_TIMEOUT', { detail: describeTimeout(this.#call) })
  }
}

function describeTimeout({ attempt, attemptMs }: CallContext): string {
  return `no response to attempt ${attempt} within ${attemptMs} ms`
}

function classifyNetworkError(
  runtime: EdgeRuntime,
  call: CallContext,
  error: unknown,
  abort: TimedSignal,
): CallResult {
  const holdfastError = isHoldfastError(error) ? error : undefined
  // After a redirect, the network's error describes only the last request.
  const effect =
    call.redirects?.mayHaveActed === true ? 'unknown' : (holdfastError?.effect ?? 'unknown')
  if (abort.isTimedOut) {
    return createTimeoutFailure(runtime, call, {
      detail: describeTimeout(call),
      effect,
      cause: error,
    })
  }
  // An aborted attempt is not a failure of the upstream and must not be retried.
  const overrides = abort.aborted ? ({ class: 'cancelled' } as const) : {}
  if (holdfastError?.effect === effect)
    return failureFromError(runtime, call, holdfastError, overrides)
  return createFailure(runtime, call, 'HF_CONNECTION_LOST', {
    detail: 'the network failed',
    cause: error,
    ...overrides,
  })
}
