/**
 * The client's cache stage: serves cached responses and coalesces identical concurrent calls into
 * one request.
 *
 * `ResponseCache` makes the decisions, and this module does the waiting and canceling. A coalesced
 * request does not belong to any one caller. Each waiter has its own deadline, and the request is
 * aborted only when the last waiter has left.
 *
 * Invariants:
 *   cache-hits-use-no-attempt: A hit does not use the retry budget, the circuit breaker or the bulkhead. It counts as 0
 *     attempts.
 *   waiters-leave-independently: A waiter that leaves does not affect the others. When the last one leaves, the request
 *     is aborted.
 *   cached-values-are-frozen: Cached values are frozen, so one caller cannot change what another receives.
 *   stale-replaces-only-failures: A stale response, marked as degraded, can replace a failure, but never a business
 *     error or a caller error. A caller that can be served a stale response gets it before its deadline.
 *   distinct-inputs-have-distinct-keys: Two inputs that the callee can distinguish have different keys, or are not
 *     cached.
 *   cache-respects-position-tokens: A caller never gets a response that is older than its position token, nor an error
 *     that another caller's token caused. A linearizable query is never cached.
 *
 * Each cache belongs to one operation of one caller, so the key is the input as it is sent, the
 * principal if the callee receives it, and the result of `varyBy`. That covers anything else that the
 * response depends on, such as the tenant whose credentials the call carries.
 */
import { types } from 'node:util'
import { toDate } from '../../core/base/world/timestamp.ts'
import { assert, unreachable } from '../../core/base/errors/assert.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { type InFlightRequest, ResponseCache, type StaleValue } from '../policy/cache.ts'
import {
  type EdgeRuntime,
  type CallResult,
  createFailure,
  type Next,
  type CallContext,
  type Interceptor,
} from './types.ts'
import { isPlainObject } from '../../core/model/serialization/shape.ts'
import { canonicalJson, isRepresentableAsJson } from '../../core/model/serialization/json.ts'
import { EMPTY_TOKEN, isPositionError, type PositionToken } from '../positions/token.ts'
import { isUnknownWrites } from '../positions/receipts.ts'
import { PositionSession } from '../positions/session.ts'
import { type ExchangedPositions, isRecentEnough, positionsForCaller } from './cached-positions.ts'
import { isReadYourWrites } from './positions.ts'
import { isCallerError, withFullDeadline } from './call-stages.ts'
import { type Degradation, staleDegradation } from '../protocol/degraded.ts'

/**
 * A stale response is served when this fraction of the caller's time remains, so that the caller
 * can still use it.
 */
export const STALE_REMAINING_RATIO = 0.2

/** Serves cached responses and coalesces identical calls. */
export function cacheStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { cache: policy } = runtime.reference.policy
  const { operation } = runtime.reference
  if (policy === undefined) return undefined
  if (operation.kind === 'query' && operation.freshness === 'linearizable') return undefined
  const around = (next: Next): Next => {
    const client = new CachingClient(next, runtime, new ResponseCache(policy))
    return async (call) => {
      const result = await client.execute(call)
      return result.kind === 'ok' ? { ...result, value: withOwnDates(result.value) } : result
    }
  }
  return { around }
}

/** A response, with the positions of its request and its own. */
interface Cached extends ExchangedPositions {
  readonly value: unknown
}

/** A request in flight, which several callers may be waiting for. */
interface SharedRequest {
  readonly result: Promise<CallResult>
  readonly abort: () => void
  /** The token of the first caller. */
  readonly sent: PositionToken
  /** Starts with that token, and collects the positions of the response. */
  readonly session: PositionSession
}

class CachingClient {
  readonly #next: Next
  readonly #runtime: EdgeRuntime
  readonly #cache: ResponseCache<Cached>
  readonly #inFlight = new WeakMap<InFlightRequest, SharedRequest>()

  constructor(next: Next, runtime: EdgeRuntime, responseCache: ResponseCache<Cached>) {
    this.#next = next
    this.#runtime = runtime
    this.#cache = responseCache
  }

  async execute(call: CallContext): Promise<CallResult> {
    const key = this.#computeKey(call)
    // Nothing says which writes such a caller needs, so no shared response is recent enough.
    const needsLatest =
      isReadYourWrites(this.#runtime.reference) && call.positions?.receipts?.some(isUnknownWrites)
    if (key === undefined || needsLatest === true) return this.#next(call)
    const query = { key, nowMs: call.nowMs, untilMs: call.untilMs }
    const lookup = this.#cache.lookup(query, (cached) => this.#accepts(call, cached))
    switch (lookup.decision) {
      case 'serve':
        return this.#serve(call, lookup.value)
      case 'serve-and-refresh':
        // The refresh runs in the background, so an exception is ignored here. If its cause
        // persists, the next call that waits for a response throws it.
        this.#start(call, lookup.lead).result.catch(() => {})
        return this.#serve(call, lookup.value)
      case 'lead': {
        const shared = this.#start(call, lookup.lead)
        const result = await this.#wait(call, lookup.lead, shared)
        this.#absorb(call, shared.session.changes())
        call.positions?.session.receipts.add(shared.session.receipts.all)
        return this.#applyStaleIfError(call, key, result)
      }
      case 'join': {
        const shared = this.#inFlight.get(lookup.request)
        assert(shared !== undefined, 'every in-flight request must have been started by this stage')
        return this.#applyStaleIfError(call, key, await this.#join(call, lookup.request, shared))
      }
      case 'bypass':
        return this.#applyStaleIfError(call, key, await this.#next(call))
      default:
        return unreachable(lookup)
    }
  }

  /**
   * Waits for another caller's request, and sends its own if that result does not apply
   * (cache-respects-position-tokens).
   */
  async #join(
    call: CallContext,
    request: InFlightRequest,
    shared: SharedRequest,
  ): Promise<CallResult> {
    const result = await this.#wait(call, request, shared)
    const { sent, session } = shared
    const exchanged = { sent, received: session.changes(), receipts: session.receipts.all }
    if ('error' in result ? isPositionError(result.error) : !this.#accepts(call, exchanged)) {
      call.nowMs = this.#nowMs()
      return call.nowMs < call.untilMs ? this.#next(call) : this.#timeoutFailure(call)
    }
    if (!('error' in result)) this.#advance(call, exchanged)
    return { ...result, attempts: 0 }
  }

  /** A query that tolerates stale data accepts any response. */
  #accepts({ positions }: CallContext, exchanged: ExchangedPositions): boolean {
    const { reference } = this.#runtime
    const freshness = reference.operation.kind === 'query' && reference.operation.freshness
    if (positions === undefined || (freshness !== 'primary' && freshness !== 'read-your-writes'))
      return true
    return isRecentEnough(reference, exchanged, positions.sent)
  }

  /** Another caller's response must not move this caller's token back. */
  #advance(call: CallContext, exchanged: ExchangedPositions): void {
    const own = call.positions?.sent ?? EMPTY_TOKEN
    call.positions?.session.receipts.add(exchanged.receipts ?? [])
    if (isRecentEnough(this.#runtime.reference, exchanged, own))
      this.#absorb(call, exchanged.received)
  }

  #absorb({ positions }: CallContext, received: PositionToken): void {
    if (positions === undefined) return
    const { session, sent } = positions
    session.absorb(positionsForCaller(this.#runtime.reference, received, sent), sent)
  }

  #serve(call: CallContext, cached: Cached, degraded?: Degradation): OkResult {
    this.#advance(call, cached)
    return { kind: 'ok', value: cached.value, degraded, attempts: 0 }
  }

  #findStale(call: CallContext, key: string, nowMs: number): StaleValue<Cached> | undefined {
    const stale = this.#cache.staleIfError(key, nowMs)
    return stale !== undefined && this.#accepts(call, stale.value) ? stale : undefined
  }

  /**
   * Computes the key in the caller's async context, because a coalesced request can serve many
   * callers.
   */
  #computeKey({ input, validated, principal }: CallContext): string | undefined {
    const { caller, reference } = this.#runtime
    // A Holdfast service receives only JSON. A wrapped function or an external route may receive
    // values that JSON cannot represent.
    const isInternal = !caller.isExternal(reference.target)
    const candidates = isInternal ? [input] : [input, validated].filter(isRepresentableAsJson)
    if (candidates.length === 0) return undefined
    const request = canonicalJson(candidates[0])
    // JSON has no raw line break, so no input can imitate another principal's key.
    const sent = principal === undefined ? request : `${canonicalJson(principal)}\n${request}`
    const { varyBy } = reference.policy.cache ?? {}
    return varyBy === undefined ? sent : canonicalJson([varyBy(), sent])
  }

  /**
   * Starts the shared request. It gets the edge's full deadline, because a caller that joins later
   * may wait that long.
   */
  #start(call: CallContext, request: InFlightRequest): SharedRequest {
    const controller = new AbortController()
    const untilMs = call.nowMs + this.#runtime.reference.policy.deadlineMs
    const client = withFullDeadline(call.client)
    const sent = call.positions?.sent ?? EMPTY_TOKEN
    const session = new PositionSession(sent)
    const positions = call.positions && { session, sent }
    const sharedCall = call.fork({ untilMs, abort: controller.signal, client, positions })
    sharedCall.nowMs = call.nowMs
    const shared = {
      sent,
      session,
      result: this.#send(sharedCall, request),
      abort: () => controller.abort(new Error('no caller is waiting for the response')),
    }
    this.#inFlight.set(request, shared)
    return shared
  }

  async #send(call: CallContext, request: InFlightRequest): Promise<CallResult> {
    let result: CallResult | undefined
    try {
      result = await this.#next(call)
      return result.kind === 'ok' ? { ...result, value: deepFreeze(result.value) } : result
    } finally {
      if (result?.kind === 'ok' && !result.degraded) {
        const received = call.positions?.session.changes() ?? EMPTY_TOKEN
        const cached = {
          value: result.value,
          sent: call.positions?.sent ?? EMPTY_TOKEN,
          received,
          receipts: call.positions?.session.receipts.all,
        }
        this.#cache.recordResponse(request, cached, this.#nowMs(), this.#runtime.random)
      } else this.#cache.recordFailure(request)
    }
  }

  /** Waits until the caller's deadline, or for less time if a stale response is available. */
  async #wait(
    call: CallContext,
    request: InFlightRequest,
    { result, abort }: SharedRequest,
  ): Promise<CallResult> {
    const { timers } = this.#runtime.caller.world
    const { promise: interrupted, resolve: interrupt } = Promise.withResolvers<CallResult>()
    const staleAtMs = call.untilMs - STALE_REMAINING_RATIO * (call.untilMs - call.nowMs)
    const hasStale = this.#findStale(call, request.key, staleAtMs) !== undefined
    let isServedStale = false
    const onTimeout = (): void => {
      isServedStale = hasStale
      interrupt(this.#timeoutFailure(call))
    }
    const abortListener = { handleEvent: () => interrupt(this.#timeoutFailure(call, 'cancelled')) }
    const cancel = timers.after((hasStale ? staleAtMs : call.untilMs) - call.nowMs, onTimeout)
    call.abort?.addEventListener('abort', abortListener, { once: true })
    try {
      return await Promise.race([result, interrupted])
    } finally {
      cancel()
      call.abort?.removeEventListener('abort', abortListener)
      // A caller that is served a stale response stays registered, so that the request continues
      // and refreshes the entry.
      if (!isServedStale && this.#cache.leave(request)) abort()
    }
  }

  #timeoutFailure(call: CallContext, reason?: 'cancelled'): CallResult {
    return createFailure(this.#runtime, call, 'HF_CALL_TIMEOUT', {
      detail: `no response had arrived when the call ${reason === undefined ? 'timed out' : 'was canceled'}`,
      ...(reason === undefined ? {} : { class: reason }),
    })
  }

  #applyStaleIfError(call: CallContext, key: string, result: CallResult): CallResult {
    if (!('error' in result) || isCallerError(result)) return result
    const stale = this.#findStale(call, key, this.#nowMs())
    return stale === undefined
      ? result
      : {
          ...this.#serve(call, stale.value, staleDegradation(stale.ageMs)),
          replacedErrorCode: result.error.code,
          attempts: result.attempts,
        }
  }

  #nowMs(): number {
    return this.#runtime.caller.world.clock.monotonicMs()
  }
}

type OkResult = Extract<CallResult, { kind: 'ok' }>

/** Frozen values that are known to contain no `Date`. */
const dateFreeValues = new WeakSet<object>()

/** Freezing does not protect a `Date`, so each caller gets its own copies (cached-values-are-frozen). */
function withOwnDates(value: unknown): unknown {
  if (types.isDate(value)) return toDate(value.getTime())
  if (!(Array.isArray(value) || isPlainObject(value)) || dateFreeValues.has(value)) return value
  // Mark the value before visiting its fields, so that the recursion ends if it contains itself.
  dateFreeValues.add(value)
  const entries = Object.entries(value).map(([key, inner]) => [key, withOwnDates(inner)] as const)
  if (entries.every(([key, inner]) => Object.is(inner, Reflect.get(value, key)))) return value
  dateFreeValues.delete(value)
  const copy = Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries)
  return Object.freeze(copy)
}
