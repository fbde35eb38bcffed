/**
 * The client stage that honors `Retry-After`: after a 429, it holds all calls over the edge until
 * that time has passed.
 *
 * Invariants:
 *   only-429-holds-the-edge: Only a 429 holds the edge, because an exceeded quota affects every call. A 503 applies to
 *     one instance, and an idempotency key that is in use affects only requests with that key.
 *   unwaitable-call-is-not-sent: A call that cannot wait is not sent, and its error says when to retry.
 *   timeout-starts-after-the-hold: An attempt's timeout starts when the hold ends, and never extends past the call's
 *     deadline.
 */
import { sleep } from '../../core/base/world/wait.ts'
import {
  type EdgeRuntime,
  type CallResult,
  createFailure,
  type CallContext,
  type Interceptor,
} from './types.ts'

/** Delays or rejects attempts while the edge is throttled. */
export function retryAfterStage(runtime: EdgeRuntime): Interceptor {
  const { retryAfterHold: hold } = runtime.upstream
  return {
    onRequest: (call) =>
      hold.remainingMs(call.nowMs) === 0 ? undefined : waitForHold(runtime, call),
    onResponse: (_call, result, nowMs) => {
      const retryAfterMs = result === undefined ? undefined : edgeHoldMs(result)
      if (retryAfterMs !== undefined) hold.hold({ retryAfterMs, nowMs })
      return undefined
    },
  }
}

/** Returns how long this result holds the whole edge, or `undefined` if it does not. */
function edgeHoldMs(result: CallResult): number | undefined {
  if (!('error' in result) || result.class !== 'throttled') return undefined
  const { code, retryHint, retryAfterMs } = result.error
  return code === 'HF_IDEMPOTENCY_KEY_IN_PROGRESS' || retryHint === 'elsewhere'
    ? undefined
    : retryAfterMs
}

async function waitForHold(
  runtime: EdgeRuntime,
  call: CallContext,
): Promise<CallResult | undefined> {
  const { random, caller, upstream } = runtime
  const { clock, timers } = caller.world
  const { retryAfterHold: hold } = upstream
  const plannedMs = call.attemptUntilMs - call.attemptBeganMs
  let { nowMs } = call
  // The hold can be extended during a wait. The deadline bounds the number of iterations.
  while (hold.remainingMs(nowMs) > 0) {
    const delayMs = hold.tryWait({ nowMs, remainingMs: call.untilMs - nowMs }, random)
    if (delayMs === undefined) return throttledFailure(runtime, call, nowMs)
    try {
      await sleep(timers, delayMs, call.abort)
    } catch {
      // The call was canceled. The retry loop sees the aborted signal and does not count a failure.
      return throttledFailure(runtime, call, clock.monotonicMs())
    } finally {
      hold.leave()
    }
    nowMs = clock.monotonicMs()
  }
  call.startAttempt(call.attempt, nowMs, Math.min(plannedMs, call.untilMs - nowMs))
  return undefined
}

function throttledFailure(runtime: EdgeRuntime, call: CallContext, nowMs: number): CallResult {
  const retryAfterMs = runtime.upstream.retryAfterHold.remainingMs(nowMs)
  const remainingMs = Math.max(0, call.untilMs - nowMs)
  return createFailure(runtime, call, 'HF_EDGE_THROTTLED', {
    detail: `the callee asked for no requests for another ${Math.ceil(retryAfterMs)} ms; this call has ${Math.floor(remainingMs)} ms left, and ${runtime.upstream.retryAfterHold.waiting()} calls are waiting`,
    retryAfterMs,
    class: 'local',
  })
}
