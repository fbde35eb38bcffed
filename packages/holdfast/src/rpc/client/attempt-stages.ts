/**
 * The client stages that can reject an attempt before it is sent: the circuit breaker, the bulkhead
 * and endpoint selection. Each releases what it acquired, however the attempt ends.
 *
 * Invariants:
 *   L1. Every permit, slot and endpoint selection is released exactly once, even if an inner stage
 *       throws.
 *   L2. An attempt that is rejected here has the class `local`. It was not sent and does not count
 *       against the upstream.
 */
import { assert, type HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { type Endpoint, OUTCOME_TRAITS } from '../../policy/index.ts'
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
        client?.hasShortDeadline !== true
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

/** The part of an edge's slots that the sagas of one account can hold. A rejection only delays a saga. */
const SAGA_SLOTS_RATIO = 0.8

/** Holds one of the edge's bulkhead slots for as long as the attempt is in flight. */
export function bulkheadStage(runtime: EdgeRuntime): Interceptor {
  const { bulkhead: slots, sagaCalls } = runtime.upstream
  const { clock } = runtime.caller.world
  const sagaCallsMax = Math.ceil(
    SAGA_SLOTS_RATIO * runtime.reference.policy.edge.bulkhead.inFlightMax,
  )
  const count = ({ sagaAttempt, account }: CallContext, change: 1 | -1): void => {
    if (sagaAttempt === undefined) return
    const calls = (sagaCalls.get(account) ?? 0) + change
    if (calls === 0) sagaCalls.delete(account)
    else sagaCalls.set(account, calls)
  }
  const waitOrReject = async (call: CallContext): Promise<CallResult | undefined> => {
    const rejection = await enqueueOrReject(runtime, call)
    if (rejection !== undefined) count(call, -1)
    return rejection
  }
  return {
    onRequest: (call) => {
      if (call.sagaAttempt !== undefined && sagaCalls.get(call.account) === sagaCallsMax) {
        const detail = `the sagas of one tenant or user may have ${sagaCallsMax} calls in flight`
        return createFailure(runtime, call, 'HF_BULKHEAD_FULL', { detail, class: 'local' })
      }
      count(call, 1)
      return slots.tryEnter() ? undefined : waitOrReject(call)
    },
    onResponse: (call, _result, nowMs) => {
      const { running } = call
      count(call, -1)
      if (running === undefined) slots.leave(nowMs)?.wake()
      else void running.then(() => slots.leave(clock.monotonicMs())?.wake())
      return undefined
    },
  }
}

async function enqueueOrReject(
  runtime: EdgeRuntime,
  call: CallContext,
): Promise<CallResult | undefined> {
  if (await waitForSlot(runtime, call)) return undefined
  const { inFlightMax, queueMax } = runtime.reference.policy.edge.bulkhead
  const detail = `the limit of ${inFlightMax} calls in flight and ${queueMax} queued was reached`
  return createFailure(runtime, call, 'HF_BULKHEAD_FULL', { detail, class: 'local' })
}

/** Waits for a slot. Returns false if none became free in time or the attempt was canceled. */
async function waitForSlot({ caller, upstream }: EdgeRuntime, call: CallContext): Promise<boolean> {
  const { bulkhead: slots } = upstream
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

const NO_ENDPOINT = Object.freeze({ hasEndpoint: false })

/** Returns true if a call failed because this process knew no address to send it to. */
export function hasNoEndpoint({ data }: HoldfastError): boolean {
  return data === NO_ENDPOINT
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
  const endpoint = upstream.pick(call.triedOrigins, random, call.nowMs)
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
