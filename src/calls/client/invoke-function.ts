/**
 * The last stage of a wrapped function's pipeline, which invokes the function instead of sending a
 * request.
 *
 * The outer stages treat the invocation like any other attempt. Only failures are interpreted
 * differently, because the thrown error is the only evidence of what the function did.
 *
 * Invariants:
 *   function-attempts-time-out: An attempt ends within its timeout, whatever the function does. A function that ignores
 *     its signal keeps its slot until it returns, so the bulkhead limits the functions that are actually running.
 *   thrown-errors-have-unknown-effect: A thrown error has the effect `unknown`, unless it is a `HoldfastError` with
 *     another effect or `classifyError` classifies it.
 *   return-values-are-validated: The return value is validated against the contract like any other response.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import type { Refusal } from '../model/refusal.ts'
import { redactMessage } from '../../core/telemetry/redact.ts'
import { runInContext } from '../../core/telemetry/context.ts'
import { type TimedSignal, withDeadline } from '../../core/base/world/wait.ts'
import { resultFromValidation, parseRefusal } from './parse-response.ts'
import {
  type EdgeRuntime,
  type CallResult,
  createFailure,
  failureFromError,
  type CallContext,
  type Interceptor,
  createTimeoutFailure,
} from './types.ts'
import { failureForErrorClass, type ErrorClassification } from '../../core/http/status.ts'
import { validate } from '../../core/model/serialization/validate.ts'
import { unlessAborted } from '../../core/base/async/unless-aborted.ts'

/** The untyped form of `AttemptContext`, the second argument of a wrapped function. */
export interface FunctionContext {
  /** Aborts when the attempt times out or the call is canceled. */
  readonly signal: AbortSignal
  /**
   * The idempotency key, which is the same for all attempts, or `undefined` if the contract
   * declares none.
   */
  readonly idempotencyKey: string | undefined
  /** The attempt number, starting at 1. */
  readonly attempt: number
  /** The time remaining for this attempt, in whole milliseconds. */
  readonly remainingMs: number
  readonly refuse: Readonly<Record<string, (data: unknown) => Refusal>>
}

/** A function to wrap and the classifier for its errors. */
export interface FunctionImplementation {
  readonly run: (input: unknown, context: FunctionContext) => unknown
  readonly classifyError: (error: unknown) => ErrorClassification | undefined
}

/** Invokes the function. As the last stage, it always returns a result. */
export function functionStage(
  runtime: EdgeRuntime,
  implementation: FunctionImplementation,
): Interceptor {
  return {
    onRequest: (call) => {
      if (call.abort?.aborted !== true) return runAttempt(runtime, call, implementation)
      const detail = 'the call was canceled before the function started'
      return createFailure(runtime, call, 'HF_CALL_NOT_SENT', { detail, class: 'cancelled' })
    },
  }
}

async function runAttempt(
  runtime: EdgeRuntime,
  call: CallContext,
  implementation: FunctionImplementation,
): Promise<CallResult> {
  let timeoutError: HoldfastError | undefined
  const { timers } = runtime.caller.world
  const reason = (): HoldfastError => (timeoutError = createTimeoutError(call))
  const timed = withDeadline(timers, call.attemptMs, reason, call.abort)
  const refusals = new Set<unknown>()
  const invocation = invoke(runtime, call, implementation, { timed, refusals })
  let isFinished = false
  const finished = invocation.then(markFinished, markFinished)
  function markFinished(): void {
    isFinished = true
  }
  try {
    const result = await unlessAborted(timed.signal, invocation)
    // The set contains only values that this attempt's `refuse` created.
    if (refusals.has(result)) return await parseReturnedRefusal(runtime, call, result as Refusal)
    return resultFromValidation(
      runtime,
      call,
      await validate(runtime.reference.operation.output, result),
    )
  } catch (error) {
    if (!isFinished) call.running = finished
    return classifyThrown(runtime, call, error, {
      timeoutError,
      signal: timed.signal,
      implementation,
    })
  } finally {
    timed.release()
  }
}

/**
 * Runs the function in a context from which nested calls inherit the attempt's deadline, trace and
 * criticality.
 */
async function invoke(
  runtime: EdgeRuntime,
  call: CallContext,
  { run }: FunctionImplementation,
  { timed, refusals }: { readonly timed: TimedSignal; readonly refusals: Set<unknown> },
): Promise<unknown> {
  const { key, attempt, attemptMs: remainingMs, trace, criticality, userPriority, client } = call
  const { clock } = runtime.caller.world
  const refuse = Object.fromEntries(
    Object.keys(runtime.reference.operation.refuses).map((code) => [
      code,
      (data: unknown): Refusal => {
        const refusal = { '~refusal': code, data }
        refusals.add(refusal)
        return refusal
      },
    ]),
  )
  const { signal } = timed
  const context = {
    trace: call.attemptSpan ?? call.span ?? trace,
    deadline: Deadline.at(clock, call.attemptUntilMs),
    criticality,
    userPriority,
    client,
    principal: call.principal,
    operation: runtime.name,
  }
  const result: unknown = await runInContext(context, () =>
    run(call.validated, { signal, idempotencyKey: key, attempt, remainingMs, refuse }),
  )
  if (refusals.size > 0 && !refusals.has(result))
    throw new TypeError('the function called `refuse` but did not return the result')
  return result
}

async function parseReturnedRefusal(
  runtime: EdgeRuntime,
  call: CallContext,
  { '~refusal': code, data }: Refusal,
): Promise<CallResult> {
  return parseRefusal(runtime, call, code, data)
}

function createTimeoutError({ attempt, attemptMs }: CallContext): HoldfastError {
  const detail = `attempt ${attempt} did not finish within ${attemptMs} ms`
  return new HoldfastError('HF_CALL_TIMEOUT', { detail })
}

interface AttemptState {
  readonly timeoutError: HoldfastError | undefined
  readonly signal: AbortSignal
  readonly implementation: FunctionImplementation
}

/** Returns the failure for a function that threw, timed out or was canceled. */
function classifyThrown(
  runtime: EdgeRuntime,
  call: CallContext,
  error: unknown,
  { timeoutError, signal, implementation }: AttemptState,
): CallResult {
  const holdfastError = isHoldfastError(error) ? error : undefined
  if (timeoutError !== undefined && signal.reason === timeoutError) {
    const effect =
      error === timeoutError ? timeoutError.effect : (holdfastError?.effect ?? 'unknown')
    return createTimeoutFailure(runtime, call, {
      detail: timeoutError.detail,
      effect,
      cause: error,
    })
  }
  if (signal.aborted) {
    const detail = 'the call was canceled while the function was running'
    return createFailure(runtime, call, 'HF_CONNECTION_LOST', {
      detail,
      cause: error,
      class: 'cancelled',
    })
  }
  const classification = implementation.classifyError(error)
  if (classification === undefined && holdfastError !== undefined)
    return failureFromError(runtime, call, holdfastError)
  const { kind, retryHint, retryAfterMs } = classification ?? { kind: 'unknown' }
  const { code, ...meaning } = failureForErrorClass(kind, runtime.reference.operation)
  return createFailure(runtime, call, code, {
    detail: `the function threw: ${escapeText(describeError(error))}`,
    cause: error,
    retryHint,
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    ...meaning,
  })
}

/**
 * The messages of third-party errors are truncated to this many characters before they are logged.
 */
const MESSAGE_CHARS_MAX = 300

/** The maximum number of causes to follow, because a chain of causes can be circular. */
const CAUSES_MAX = 5

/**
 * Describes an error and its root cause. The message of a `fetch` error alone is only "fetch
 * failed".
 */
function describeError(error: unknown): string {
  if (!isError(error)) return String(error).slice(0, MESSAGE_CHARS_MAX)
  let root = error
  for (let depth = 0; isError(root.cause) && depth < CAUSES_MAX; depth += 1) root = root.cause
  // If all addresses of a host fail, the `AggregateError` has a code but no message.
  const suffix =
    root === error ? '' : `: ${redactMessage(root) || String(Reflect.get(root, 'code'))}`
  return `${redactMessage(error)}${suffix}`.slice(0, MESSAGE_CHARS_MAX)
}
