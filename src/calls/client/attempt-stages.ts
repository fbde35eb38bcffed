/**
 * The client stages that can reject an attempt before it is sent: the circuit breaker, the bulkhead
 * and endpoint selection. Each releases what it acquired, however the attempt ends.
 *
 * Invariants:
 *   permits-are-released-once: Every permit, slot and endpoint selection is released exactly once, even if an inner
 *     stage throws.
 *   local-rejections-are-not-sent: An attempt that is rejected here has the class `local`. It was not sent and does not
 *     count against the upstream.
 */
import { NO_ENDPOINT } from '../../core/queue/classify-error.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Bulkhead } from '../policy/bulkhead.ts'
import type { Endpoint } from '../policy/balancer.ts'
import { OUTCOME_TRAITS } from '../policy/outcome-class.ts'
import {
  type EdgeRuntime,
  classifyResult,
  type CallResult,
  createFailure,
  failureFromError,
  type CallContext,
  type Interceptor,
} from './types.ts'
import type { Waiter } from './upstream.ts'
import { isDeadlineLowered } from './override-stage.ts'

/** A success counts as slow if it took more than this fraction of the attempt's timeout. */
export const SLOW_CALL_RATIO = 0.9

/** Rejects attempts while the circuit breaker is open, and records the results of the others. */
export function breakerStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { breakers, random, latency } = runtime
  if (breakers === undefined) return undefined
  // The deadline is the only limit on how long an external service may take.
  const countsSlowCalls = !runtime.caller.isExternal(runtime.reference.target)
  return {
    onRequest: (call) => {
      const circuit = breakers.get(call.validated)
      const nowMs = call.attemptBeganMs
      const own =
        call.account === undefined ? undefined : breakers.accountsOf(circuit).get(call.account)
      const permit = own?.tryAcquire(nowMs, random)
      call.accountPermit = own && permit && { breaker: own, permit }
      if (own !== undefined && permit === undefined) {
        return circuitOpenFailure(
          runtime,
          call,
          own.retryAfterMs(nowMs),
          'calls for this tenant or user',
        )
      }
      call.permit = circuit.tryAcquire(nowMs, random)
      if (call.permit !== undefined) return undefined
      if (permit !== undefined) own?.record(permit, 'ignored', nowMs, random)
      return circuitOpenFailure(runtime, call, circuit.retryAfterMs(nowMs), 'calls')
    },
    onResponse: (call, result, nowMs) => {
      const { permit, account, accountPermit, attemptBeganMs, attemptUntilMs, client } = call
      if (permit === undefined) return undefined
      const outcome = result && classifyResult(result)
      const counted = outcome === undefined ? 'ignored' : OUTCOME_TRAITS[outcome].circuit
      const allowedMs = attemptUntilMs - attemptBeganMs
      const durationMs = nowMs - attemptBeganMs
      // A shed request also counts as a success for the breaker, but its duration is not the
      // operation's latency.
      if (result !== undefined && !('error' in result)) latency.record(durationMs, nowMs)
      // A success is never slow if a public client shortened the deadline. Otherwise that client
      // could open the circuit by choosing a deadline just above the response time.
      const isSlow =
        countsSlowCalls &&
        counted === 'success' &&
        durationMs > allowedMs * SLOW_CALL_RATIO &&
        client?.hasShortDeadline !== true &&
        !isDeadlineLowered(runtime, call)
      const verdict = isSlow ? 'slow' : counted
      const circuit = breakers.get(call.validated)
      // No account can cause a failure to connect.
      const wasSent = outcome !== 'not-sent'
      const mayBeAccount = account !== undefined && wasSent && (isSlow || counted === 'failure')
      const isShared = !mayBeAccount || breakers.accountsOf(circuit).noteFailure(account, nowMs)
      circuit.record(permit, isShared ? verdict : 'ignored', nowMs, random)
      accountPermit?.breaker.record(
        accountPermit.permit,
        wasSent ? verdict : 'ignored',
        nowMs,
        random,
      )
      return undefined
    },
  }
}

function circuitOpenFailure(
  runtime: EdgeRuntime,
  call: CallContext,
  retryAfterMs: number,
  calls: string,
): CallResult {
  const detail =
    retryAfterMs > 0
      ? `too many ${calls} failed; trial calls start in ${Math.ceil(retryAfterMs)} ms`
      : 'the circuit is half-open and did not admit this call as a trial'
  return createFailure(runtime, call, 'HF_CIRCUIT_OPEN', { detail, retryAfterMs, class: 'local' })
}

/**
 * Holds one of the edge's bulkhead slots for as long as the attempt is in flight. An attempt of a workflow
 * first takes one of its account's slots, so that a backlog leaves slots for others.
 */
export function bulkheadStage(runtime: EdgeRuntime): Interceptor {
  const { upstream } = runtime
  const { bulkhead: slots } = upstream
  const { clock } = runtime.caller.world
  const enter = (call: CallContext): Promise<CallResult | undefined> | undefined =>
    slots.tryEnter() ? undefined : enqueueOrReject(runtime, slots, call)
  const enterAsWorkflow = async (call: CallContext): Promise<CallResult | undefined> => {
    const own = upstream.workflowSlotsOf(call.account)
    const ownRejection = own.tryEnter() ? undefined : await enqueueOrReject(runtime, own, call)
    if (ownRejection !== undefined) return ownRejection
    const rejection = await enter(call)
    if (rejection !== undefined) upstream.leaveWorkflowSlot(call.account)
    return rejection
  }
  return {
    onRequest: (call) => (call.workflowAttempt === undefined ? enter(call) : enterAsWorkflow(call)),
    onResponse: ({ running, workflowAttempt, account }, _result, nowMs) => {
      if (running === undefined) slots.leave(nowMs)?.wake()
      else void running.then(() => slots.leave(clock.monotonicMs())?.wake())
      if (workflowAttempt !== undefined) upstream.leaveWorkflowSlot(account)
      return undefined
    },
  }
}

async function enqueueOrReject(
  runtime: EdgeRuntime,
  slots: Bulkhead<Waiter>,
  call: CallContext,
): Promise<CallResult | undefined> {
  if (await waitForSlot(runtime, slots, call)) return undefined
  const { queueMax } = runtime.reference.policy.edge.bulkhead
  const limit = `the limit of ${slots.inFlightMax} calls in flight and ${queueMax} queued`
  const owner =
    slots === runtime.upstream.bulkhead ? '' : ' for the workflows of one tenant or user'
  const detail = `${limit}${owner} was reached`
  return createFailure(runtime, call, 'HF_BULKHEAD_FULL', { detail, class: 'local' })
}

/** Waits for a slot. Returns false if none became free in time or the attempt was canceled. */
async function waitForSlot(
  { caller }: EdgeRuntime,
  slots: Bulkhead<Waiter>,
  call: CallContext,
): Promise<boolean> {
  const { timers } = caller.world
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const waiter: Waiter = { wake: () => resolve(true) }
  const { nowMs } = call
  if (call.abort?.aborted === true) return false
  const waitMs = slots.tryQueue(waiter, { nowMs, remainingMs: call.attemptUntilMs - nowMs })
  if (waitMs === undefined) return false
  const stopWaiting = (): void => {
    slots.abandon(waiter)
    // This has no effect after `wake`. The attempt then owns the slot, and `onResponse` releases
    // it.
    resolve(false)
  }
  const cancel = timers.after(waitMs, stopWaiting)
  const abortListener = { handleEvent: stopWaiting }
  call.abort?.addEventListener('abort', abortListener, { once: true })
  try {
    return await promise
  } finally {
    cancel()
    call.abort?.removeEventListener('abort', abortListener)
  }
}

/** Selects the endpoint for an attempt and records the result against that endpoint. */
export function endpointStage(runtime: EdgeRuntime): Interceptor {
  const { upstream, caller, random } = runtime
  const { target } = runtime.reference
  return {
    onRequest: (call) => {
      let origins: string | readonly string[]
      try {
        origins = caller.resolve(target)
      } catch (error) {
        if (isHoldfastError(error))
          return failureFromError(runtime, call, error, { data: NO_ENDPOINT })
        throw error
      }
      if (typeof origins === 'string' && !upstream.hasChoice) {
        call.origin = origins
        return undefined
      }
      upstream.update(typeof origins === 'string' ? [origins] : origins, random)
      return selectEndpoint(runtime, call)
    },
    onResponse: (call, result, nowMs) => {
      if (call.endpoint !== undefined)
        recordEndpointResult(runtime, call, call.endpoint, result, nowMs)
      return undefined
    },
  }
}

function selectEndpoint(runtime: EdgeRuntime, call: CallContext): CallResult | undefined {
  const { upstream, random, reference } = runtime
  call.triedOrigins ??= []
  const isTrial = call.permit?.isTrial === true || call.accountPermit?.permit.isTrial === true
  const endpoint = isTrial
    ? upstream.pickForTrial()
    : upstream.pick(call.triedOrigins, random, call.nowMs)
  if (endpoint === undefined) {
    const detail = `${reference.target} has no endpoints`
    return createFailure(runtime, call, 'HF_CALL_NOT_SENT', { detail, data: NO_ENDPOINT })
  }
  call.endpoint = endpoint
  call.selectedAtMs = call.nowMs
  call.origin = endpoint.id
  call.triedOrigins.push(endpoint.id)
  endpoint.begin()
  return undefined
}

function recordEndpointResult(
  { upstream, caller, random, reference }: EdgeRuntime,
  { selectedAtMs }: CallContext,
  endpoint: Endpoint,
  result: CallResult | undefined,
  nowMs: number,
): void {
  assert(selectedAtMs !== undefined, 'a selected endpoint must have a selection time')
  const impact = result === undefined ? 'ignored' : classifyForEndpoint(result)
  const isFailure = impact === 'failure' || impact === 'penalty'
  const verdict = impact === 'success' ? impact : isFailure ? 'failure' : 'interrupted'
  endpoint.end({
    verdict,
    durationMs: nowMs - selectedAtMs,
    nowMs,
    retryAfterMs: endpointHoldMs(result),
  })
  if (wasUnreachable(result)) caller.unreachable?.(reference.target)
  if (impact === 'success' || impact === 'failure')
    upstream.recordResult(endpoint.id, impact, selectedAtMs, random)
}

/**
 * Returns how long to avoid the endpoint. An overloaded endpoint sheds only some requests, so its
 * `Retry-After` applies to the shed request and not to the endpoint.
 */
function endpointHoldMs(result: CallResult | undefined): number {
  if (result === undefined || !('error' in result) || result.error.code === 'HF_OVERLOADED')
    return 0
  return result.error.retryAfterMs ?? 0
}

/**
 * Returns true if the endpoint did not accept the connection, in which case it may no longer exist.
 */
function wasUnreachable(result: CallResult | undefined): boolean {
  return result !== undefined && 'error' in result && result.error.code === 'HF_CALL_NOT_SENT'
}

/**
 * Returns how a result counts for the endpoint. An idempotency key that is in use by another
 * request is ignored.
 */
function classifyForEndpoint(
  result: CallResult,
): 'success' | 'failure' | 'penalty' | 'latency' | 'ignored' {
  if ('error' in result && result.error.code === 'HF_IDEMPOTENCY_KEY_IN_PROGRESS') return 'ignored'
  return OUTCOME_TRAITS[classifyResult(result)].endpoint
}
