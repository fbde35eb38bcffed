/**
 * Decides which messages of an edge are sent at once, and whether a failure counts against its
 * message.
 *
 * A flow is the events of one type that were emitted for one tenant or user. The messages of a flow
 * that keeps failing or is slow are deferred: they are marked as failed without an attempt, which
 * moves them to the retry dispatcher and out of the way of other flows.
 *
 * Many failing events look the same whether they are poison messages or the consumer is broken, for
 * example by a bad release. Only another event's success tells the two apart. Until then no failure
 * counts toward a dead letter, and the events are tried slowly.
 *
 * Invariants:
 *   G1. A flow is deferred after MESSAGES_MIN of its new messages have failed, until one of its
 *       messages is delivered. Repeated failures of one message count once.
 *   G2. A type is suspect after MESSAGES_MIN of its messages have begun to fail since its last
 *       delivery, unless a delivery has ended such a series within the last CLEARED_MS.
 *   G3. A flow is deferred because of other flows only if its type is suspect and MESSAGES_MIN flows
 *       are failing.
 *   G4. Retries fail at most 100 times per second in a flow, and 3 times per second in a suspect type.
 *   G5. A tenant or user whose failed and slow deliveries take over a tenth of the time is deferred.
 *   G6. The flows that an override rejects count as a separate type, so they slow only each other.
 *
 * Sources: flows as in fair queuing (Demers, Keshav and Shenker, 1989), and common-cause failures in
 * reliability engineering (IEC 61508-6, annex D). ADR 0078 has the rejected alternatives.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { Clock } from '../../base/world/index.ts'
import { type Flow, flowOf, type OutboxRow } from '../../execution/outbox/index.ts'
import { isOverridden } from '../../policy/index.ts'

/**
 * With a higher value, a bad release could dead-letter more messages. With a lower one, a few
 * ordinary failures would defer their flow.
 */
export const MESSAGES_MIN = 5

const CLEARED_MS = 10_000

/** The pause that each failed retry adds (G4). */
const PAUSE_MS = { flow: 10, overriddenFlow: 1_000, suspectType: 333 }

/** The longest `Retry-After` that pauses a suspect type. */
const RETRY_AFTER_MS_MAX = 30_000

/** Each millisecond that a flow wastes adds `factor` to a penalty, which time then pays off (G5). */
const PENALTY = { factor: 10, allowedMs: 10_000, maxMs: 70_000 }

/** The most flows with a state. The one that was charged least recently is forgotten. */
const FLOWS_MAX = 10_000

const SLOW_ERROR = new HoldfastError('HF_OVERLOADED', {
  detail: 'the events of this tenant or user are slow or often fail, so they are sent separately',
})

/** The fields of a message that the breaker needs. */
type MessageRef = Pick<OutboxRow, 'id' | 'hasFailed' | 'ageMs'> & {
  readonly headers: Pick<OutboxRow['headers'], 'event' | 'account'>
}

/** What has failed since the last delivery. Each set has at most MESSAGES_MIN members. */
interface Failures {
  readonly ids: Set<string>
  failure: unknown
  pausedUntilMs: number
}

interface FlowState extends Failures {
  penaltyUntilMs: number
}

interface TypeState extends Failures {
  readonly flows: Set<string>
  deliveredAtMs: number
  clearedUntilMs: number
}

/** The state of the flows of one edge. */
export class FlowBreaker {
  readonly #clock: Clock
  readonly #flows = new Map<string, FlowState>()
  readonly #types = new Map<string, TypeState>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records that a message was delivered. */
  recordSuccess({ headers }: Pick<MessageRef, 'headers'>): void {
    const nowMs = this.#clock.monotonicMs()
    clearType(this.#typeState(headers.event), nowMs)
    clearType(this.#typeState(overriddenType(headers.event)), nowMs)
    const own = this.#flows.size > 0 ? this.#flows.get(flowOf(headers).name) : undefined
    if (own === undefined) return
    own.ids.clear()
    own.failure = undefined
  }

  /** Records that the consumer failed to process a message. */
  recordFailure({ id, headers, hasFailed, ageMs }: MessageRef, failure: unknown): void {
    const nowMs = this.#clock.monotonicMs()
    const flow = flowOf(headers)
    const own = this.#flowState(flow)
    const typeName = typeAfter(failure, flow.event)
    const type = this.#typeState(typeName)
    own.failure = failure
    type.failure = failure
    if (!hasFailed) addBounded(own.ids, id)
    // A message that was already waiting when another one succeeded is no evidence against the type.
    if (!hasFailed || ageMs < nowMs - type.deliveredAtMs) {
      addBounded(type.ids, id)
      addBounded(type.flows, flow.name)
    }
    if (!hasFailed) return
    own.pausedUntilMs = Math.max(own.pausedUntilMs, nowMs) + PAUSE_MS.flow
    if (isOverridden(failure)) own.pausedUntilMs = nowMs + PAUSE_MS.overriddenFlow
    if (!this.isSuspect(typeName)) return
    const retryAfterMs = isHoldfastError(failure) ? (failure.retryAfterMs ?? 0) : 0
    type.pausedUntilMs = Math.max(
      Math.max(type.pausedUntilMs, nowMs) + PAUSE_MS.suspectType,
      nowMs + Math.min(retryAfterMs, RETRY_AFTER_MS_MAX),
    )
  }

  /** Charges a failed or slow request to the flow that has most of its messages, if there is one. */
  recordWaste(messages: readonly MessageRef[], durationMs: number): void {
    const groups = Map.groupBy(messages, ({ headers }) => flowOf(headers).name)
    const [first] = [...groups.values()].find(({ length }) => 2 * length > messages.length) ?? []
    if (first?.headers.account === undefined) return
    const nowMs = this.#clock.monotonicMs()
    const own = this.#flowState(flowOf(first.headers))
    const untilMs = Math.max(own.penaltyUntilMs, nowMs) + PENALTY.factor * durationMs
    own.penaltyUntilMs = Math.min(untilMs, nowMs + PENALTY.maxMs)
  }

  /** Returns the reason why the flow's new messages must be deferred, or `undefined`. */
  findDeferralReason({ name, event }: Flow): unknown {
    const own = this.#flows.get(name)
    const type = this.#types.get(event)
    if (own !== undefined && own.ids.size >= MESSAGES_MIN) return own.failure
    if (type !== undefined && type.flows.size >= MESSAGES_MIN && this.isSuspect(event))
      return type.failure
    const penaltyMs = (own?.penaltyUntilMs ?? -Infinity) - this.#clock.monotonicMs()
    return penaltyMs > PENALTY.allowedMs ? SLOW_ERROR : undefined
  }

  /** Returns true if messages of this type may be failing regardless of their content (G2). */
  isSuspect(event: string): boolean {
    const type = this.#types.get(event)
    if (type === undefined || type.ids.size < MESSAGES_MIN) return false
    return this.#clock.monotonicMs() >= type.clearedUntilMs
  }

  /** Returns the time until the flow's next retry, in milliseconds (G4). */
  pauseMsOf({ name, event }: Flow): number {
    const nowMs = this.#clock.monotonicMs()
    const own = this.#flows.get(name)
    const states = [own, this.#types.get(typeAfter(own?.failure, event))]
    return Math.max(0, ...states.map((each) => (each?.pausedUntilMs ?? nowMs) - nowMs))
  }

  #flowState({ name }: Flow): FlowState {
    const state = this.#flows.get(name) ?? { ...noFailures(), penaltyUntilMs: -Infinity }
    this.#flows.delete(name)
    this.#flows.set(name, state)
    const [oldest = ''] = this.#flows.keys()
    if (this.#flows.size > FLOWS_MAX) this.#flows.delete(oldest)
    return state
  }

  #typeState(event: string): TypeState {
    const state = this.#types.get(event) ?? {
      ...noFailures(),
      flows: new Set<string>(),
      deliveredAtMs: -Infinity,
      clearedUntilMs: -Infinity,
    }
    this.#types.set(event, state)
    return state
  }
}

/** Returns the type that a flow belongs to after this failure (G6). */
function typeAfter(failure: unknown, event: string): string {
  return isOverridden(failure) ? overriddenType(event) : event
}

function overriddenType(event: string): string {
  return `${event} overridden`
}

function clearType(type: TypeState, nowMs: number): void {
  if (type.ids.size >= MESSAGES_MIN) type.clearedUntilMs = nowMs + CLEARED_MS
  type.deliveredAtMs = nowMs
  type.pausedUntilMs = -Infinity
  type.ids.clear()
  type.flows.clear()
}

function noFailures(): Failures {
  return { ids: new Set(), failure: undefined, pausedUntilMs: -Infinity }
}

function addBounded(set: Set<string>, member: string): void {
  if (set.size < MESSAGES_MIN) set.add(member)
}
