/**
 * The client stages that enforce operator overrides on each attempt. `startCall` finds them, and
 * applies a shorter deadline. The `attempts` stage applies a lower number of attempts.
 */
import { catalog } from '../../core/base/errors/catalog.ts'
import { enterOverrides, leaveOverrides, lowestLimit } from '../../core/runtime/active-overrides.ts'
import {
  type CallContext,
  createFailure,
  type EdgeRuntime,
  failureFromError,
  type Interceptor,
} from './types.ts'

/** Rejects an attempt for which an override has no room. */
export function overrideStage(runtime: EdgeRuntime): Interceptor | undefined {
  if (runtime.caller.overrides === undefined) return undefined
  return {
    onRequest: (call) => {
      // A retry is optional, so it does not borrow from the rate.
      const borrower = call.attempt === 1 ? call.trace.traceId : undefined
      const full = enterOverrides(call.overrides, call.nowMs, borrower)
      return full && failureFromError(runtime, call, full.toError(), { class: 'local' })
    },
    onResponse: (call) => {
      leaveOverrides(call.overrides)
    },
  }
}

/** True if an operator has lowered the deadline of a call. */
export function isDeadlineLowered(
  { isIdempotent, reference }: EdgeRuntime,
  { overrides }: CallContext,
): boolean {
  return isIdempotent && lowestLimit(overrides, 'deadlineMs') < reference.policy.deadlineMs
}

/** Attributes a timeout to the override, because the call might have succeeded in its declared time. */
export function loweredDeadlineStage(runtime: EdgeRuntime): Interceptor | undefined {
  if (runtime.caller.overrides === undefined) return undefined
  return {
    onResponse: (call, result) => {
      if (result === undefined || !('error' in result) || !isDeadlineLowered(runtime, call))
        return undefined
      const { error: cause } = result
      if (catalog[cause.code].status !== 504) return undefined
      return createFailure(runtime, call, 'HF_OVERRIDE_ACTIVE', {
        detail: `the call timed out, and an operator has lowered its deadline to ${lowestLimit(call.overrides, 'deadlineMs')} ms`,
        effect: cause.effect,
        cause,
        class: result.class === 'local' ? 'local' : 'short-timeout',
      })
    },
  }
}
