/**
 * The client stage that enforces operator overrides on each attempt. `startCall` finds them, and
 * applies a shorter deadline. The `attempts` stage applies a lower number of attempts.
 */
import { catalog } from '../../base/errors/index.ts'
import { enterOverrides, leaveOverrides, lowestLimit } from '../../policy/index.ts'
import { createFailure, type EdgeRuntime, failureFromError, type Interceptor } from './types.ts'

/** Rejects an attempt for which an override has no room. */
export function overrideStage(runtime: EdgeRuntime): Interceptor | undefined {
  if (runtime.caller.overrides === undefined) return undefined
  return {
    onRequest: (call) => {
      const full = enterOverrides(call.overrides, call.nowMs)
      return full && failureFromError(runtime, call, full.toError(), { class: 'local' })
    },
    onResponse: (call, result) => {
      leaveOverrides(call.overrides)
      if (result === undefined || !('error' in result) || !runtime.isIdempotent) return undefined
      const { error } = result
      const deadlineMs = lowestLimit(call.overrides, 'deadlineMs')
      if (deadlineMs >= runtime.reference.policy.deadlineMs || catalog[error.code].status !== 504)
        return undefined
      // The call might have succeeded in its declared time, so it must not make a job or saga give up.
      const detail = `the call timed out, and an operator has lowered its deadline to ${deadlineMs} ms`
      return createFailure(runtime, call, 'HF_OVERRIDE_ACTIVE', {
        detail,
        effect: error.effect,
        cause: error,
        class: result.class,
      })
    },
  }
}
