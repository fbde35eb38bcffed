/**
 * The client stages that run once per call, regardless of the number of attempts.
 */
import { isPositionError } from '../positions/token.ts'
import type { PositionSession } from '../positions/session.ts'
import type { Deadline } from '../../core/base/time/deadline.ts'
import type { Code } from '../../core/base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { CallOptions } from '../model/call.ts'
import { describeIssues } from '../../core/model/schema.ts'
import { describeUnknownOption } from '../../core/model/options.ts'
import { accountNameOf, currentContext, type PublicClient } from '../../core/telemetry/context.ts'
import { childTrace } from '../../core/telemetry/trace-context.ts'
import { devHooks } from '../../core/base/world/dev-hooks.ts'
import type { Abort } from '../../core/base/world/network.ts'
import { uuid } from '../../core/base/world/random.ts'
import {
  type EdgeRuntime,
  type CallResult,
  type CallFailure,
  createFailure,
  failureFromError,
  CallContext,
  type Interceptor,
} from './types.ts'
import { lowerCriticality, computeUserPriority } from '../protocol/criticality.ts'
import { endCallSpan, startCallSpan } from './call-spans.ts'
import { internalOptionsOf } from './internal-options.ts'
import { validateKey, deriveKey } from '../../core/http/idempotency-key.ts'
import { publicIssues } from '../../core/model/serialization/validate.ts'
import { createInputPreparer, parseFallback, type PreparedInput } from './values.ts'
import { lowestLimit, NO_OVERRIDES } from '../../core/runtime/active-overrides.ts'

/**
 * The fraction of its remaining deadline that a service reserves when it calls another service. It
 * needs this time to respond afterward. A fallback is useless once the deadline has passed, and if
 * the do-not-retry hint arrives too late, every service above an unresponsive callee retries.
 */
export const DEADLINE_RESERVE_RATIO = 0.1

/** The minimum reserve, in milliseconds. It covers one round trip between two machines. */
export const DEADLINE_RESERVE_MS_MIN = 2

/**
 * Creates the context of a call. Its deadline is the earlier of the edge's deadline and the
 * inherited one.
 */
export function startCall(
  runtime: EdgeRuntime,
  input: unknown,
  options: CallOptions,
  abort: Abort | undefined,
  session?: PositionSession,
): CallContext {
  const { caller, reference } = runtime
  const { clock, random } = caller.world
  const { edge, deadlineMs: declaredMs } = reference.policy
  const parent = currentContext()
  const beganMs = clock.monotonicMs()
  const account = accountNameOf(options.principal ?? parent?.principal)
  const overrides =
    caller.overrides?.find(beganMs, runtime.overrideTargets, account) ?? NO_OVERRIDES
  const deadlineMs = runtime.isIdempotent
    ? Math.min(declaredMs, lowestLimit(overrides, 'deadlineMs'))
    : declaredMs
  // A wrapped function sends nothing, but its cache separates principals.
  const passesPrincipal =
    caller.isInProcess === true ||
    (reference.operation.acceptsPrincipal === true && !caller.isExternal(reference.target))
  const inherited = caller.inheritsPrincipal === true ? parent?.principal : undefined
  const availableMs =
    parent?.deadline === undefined ? deadlineMs : inheritedTimeoutMs(parent.deadline, beganMs)
  const ids = childTrace(random, parent?.trace)
  const span = startCallSpan(runtime, parent?.trace, ids)
  devHooks.onValues?.(span, { input })
  return new CallContext({
    input,
    options,
    abort,
    trace:
      span === undefined
        ? ids
        : {
            traceId: span.traceId,
            spanId: ids.spanId,
            flags: span.flags,
            traceBaggage: span.traceBaggage,
          },
    span,
    beganMs,
    untilMs: beganMs + Math.min(deadlineMs, availableMs),
    criticality: lowerCriticality(edge.criticality, parent?.criticality),
    userPriority:
      options.user === undefined
        ? parent?.userPriority
        : computeUserPriority(options.user, clock.wallMs()),
    client: availableMs < deadlineMs ? parent?.client : withFullDeadline(parent?.client),
    principal: passesPrincipal ? (options.principal ?? inherited) : undefined,
    account,
    overrides,
    workflowAttempt: parent?.workflowAttempt,
    positions:
      session === undefined || caller.isExternal(reference.target)
        ? undefined
        : { session, sent: session.token, receipts: session.receipts.all },
  })
}

/**
 * Returns the public client with `hasShortDeadline` cleared, for a call that has its edge's whole
 * deadline and is therefore not limited by the client's.
 */
export function withFullDeadline(client: PublicClient | undefined): PublicClient | undefined {
  return client?.hasShortDeadline === true ? { ...client, hasShortDeadline: false } : client
}

/**
 * Returns the part of the caller's own deadline that is available for outgoing calls, in
 * milliseconds.
 */
function inheritedTimeoutMs({ atMs }: Deadline, nowMs: number): number {
  const remainingMs = atMs - nowMs
  return remainingMs - Math.max(DEADLINE_RESERVE_MS_MIN, remainingMs * DEADLINE_RESERVE_RATIO)
}

/** Ends the span of each call and emits its `call.completed` event. */
export function telemetryStage({ caller, name }: EdgeRuntime): Interceptor | undefined {
  const { onTelemetry, tracer } = caller
  if (onTelemetry === undefined && tracer === undefined) return undefined
  return {
    onResponse: (call, result, nowMs) => {
      if (call.span?.isRecording === true) endCallSpan(call.span, result)
      if (result === undefined) return undefined
      onTelemetry?.({
        type: 'call.completed',
        service: caller.name,
        edge: name,
        outcome: result.kind,
        code: codeOf(result),
        ...('error' in result ? { detail: result.error.detail } : undefined),
        ...(result.kind === 'refused' ? { refusal: result.refusal.code } : undefined),
        degraded: result.kind === 'ok' ? result.degraded : undefined,
        attempts: result.attempts,
        durationMs: nowMs - call.beganMs,
        traceId: call.trace.traceId,
      })
      return undefined
    },
  }
}

function codeOf(result: CallResult): Code | undefined {
  if ('error' in result) return result.error.code
  return result.kind === 'ok' ? result.replacedErrorCode : undefined
}

/** Rejects calls over an edge that the service does not declare. */
export function declaredEdgeStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { caller, reference, name } = runtime
  if (caller.declares(reference)) return undefined
  const detail = `'${caller.name}' does not list the edge of ${name} in \`uses\``
  return { onRequest: (call) => createFailure(runtime, call, 'HF_CALL_UNDECLARED', { detail }) }
}

const CALL_OPTIONS: readonly string[] = ['idempotencyKey', 'signal', 'user', 'principal']

/** Captures the input, and rejects one that breaks the contract or cannot be serialized. */
export function inputStage(runtime: EdgeRuntime): Interceptor {
  const prepare = createInputPreparer(runtime)
  const isExternal = runtime.caller.isExternal(runtime.reference.target)
  const check = (call: CallContext, validation: PreparedInput): CallResult | undefined => {
    if (validation.issues !== undefined) {
      return createFailure(runtime, call, 'HF_INPUT_INVALID', {
        detail: describeIssues(validation.issues),
        data: publicIssues(validation.issues),
        cause: validation.cause,
      })
    }
    // An external service needs the parsed input, which is not stored.
    const stored = isExternal ? undefined : internalOptionsOf(call.options).stored
    call.input = stored === undefined ? validation.sent : stored.json
    call.validated = validation.parsed
    return undefined
  }
  return {
    onRequest: (call) => {
      const problem = describeUnknownOption(call.options, CALL_OPTIONS)
      if (problem !== undefined)
        return createFailure(runtime, call, 'HF_DECLARATION_INVALID', {
          detail: problem,
          fix: 'Correct the options of the call.',
        })
      const validation = prepare(call.input)
      if (validation instanceof Promise) return validation.then((resolved) => check(call, resolved))
      return check(call, validation)
    },
  }
}

/**
 * Replaces a failure with the declared fallback value. Business errors and caller errors are not
 * replaced.
 */
export function fallbackStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { policy } = runtime.reference
  if (policy.fallback === undefined) return undefined
  const { value } = policy.fallback
  return {
    onResponse: (call, result) =>
      result !== undefined && 'error' in result && !isCallerError(result)
        ? applyFallback(runtime, call, result, value)
        : undefined,
  }
}

/**
 * Returns true if the caller caused the failure. A fallback or a stale response would only hide
 * such a bug.
 */
export function isCallerError(result: CallFailure): boolean {
  const { code } = result.error
  return (
    code === 'HF_CALL_CLIENT_ERROR' ||
    code.startsWith('HF_IDEMPOTENCY_KEY_') ||
    isPositionError(result.error) ||
    code === 'HF_INPUT_INVALID' ||
    code === 'HF_DECLARATION_INVALID'
  )
}

async function applyFallback(
  runtime: EdgeRuntime,
  call: CallContext,
  result: CallFailure,
  value: unknown,
): Promise<CallResult> {
  const validation = await parseFallback(runtime, value)
  if (validation.issues === undefined) {
    return {
      kind: 'ok',
      value: validation.value,
      degraded: 'fallback',
      replacedErrorCode: result.error.code,
      attempts: result.attempts,
    }
  }
  return createFailure(runtime, call, 'HF_DECLARATION_INVALID', {
    detail: `the fallback value does not match the output schema: ${describeIssues(validation.issues)}`,
    effect: result.error.effect,
    cause: result.error,
  })
}

/** Rejects a call whose deadline has already expired. */
export function deadlineStage(runtime: EdgeRuntime): Interceptor {
  const { clock } = runtime.caller.world
  return {
    onRequest: (call) => {
      // Read the clock again, because validating a large input uses up part of the deadline.
      call.nowMs = clock.monotonicMs()
      const remainingMs = Math.max(0, call.untilMs - call.nowMs)
      // The deadline header is in whole milliseconds, so anything less would be sent as 0.
      if (remainingMs >= 1) return undefined
      return createFailure(runtime, call, 'HF_DEADLINE_EXPIRED', {
        detail: `${remainingMs.toFixed(1)} ms remained, but a call needs at least 1 ms`,
      })
    },
  }
}

/**
 * Sets a command's idempotency key, which is derived from the input, passed by the caller, or
 * generated.
 */
export function idempotencyKeyStage(runtime: EdgeRuntime): Interceptor {
  return {
    onRequest: (call) => {
      try {
        call.key = resolveIdempotencyKey(runtime, call)
        return undefined
      } catch (error) {
        if (isHoldfastError(error)) return failureFromError(runtime, call, error)
        throw error
      }
    },
  }
}

function isCompensation(operation: EdgeRuntime['reference']['operation']): boolean {
  return operation.kind === 'command' && operation.compensates !== undefined
}

function resolveIdempotencyKey(
  { caller, reference }: EdgeRuntime,
  { validated, options }: CallContext,
): string | undefined {
  const rule = reference.operation.kind === 'query' ? undefined : reference.operation.idempotencyKey
  if (rule === 'from-caller') {
    // With a new key, a compensation would succeed without undoing anything.
    if (options.idempotencyKey === undefined && isCompensation(reference.operation)) {
      throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISSING', {
        detail: 'a compensation needs the idempotency key of the call that it undoes',
        fix: 'Pass the same `idempotencyKey` option to both calls.',
      })
    }
    const { clock, random } = caller.world
    return options.idempotencyKey === undefined
      ? uuid(random, clock.wallMs())
      : validateKey(options.idempotencyKey)
  }
  if (options.idempotencyKey !== undefined) {
    throw new HoldfastError('HF_IDEMPOTENCY_KEY_INVALID', {
      detail: `an idempotency key was passed, but the contract ${rule === undefined ? 'does not declare one' : 'derives it from the input'}`,
      fix: "Omit the `idempotencyKey` option, or declare `idempotencyKey: 'from-caller'` in the contract.",
    })
  }
  return rule === undefined ? undefined : deriveKey(rule, validated)
}
