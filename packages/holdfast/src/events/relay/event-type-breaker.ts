/**
 * A circuit breaker per event type, which distinguishes a poison message from a handler that fails
 * on every message.
 *
 * One failing event is probably a poison message. Five different failing events with no success in
 * between have a common cause, such as a bad release or a missing table. If they were treated as
 * poison messages, all of them would be dead-lettered within two minutes, before a fix could be
 * deployed.
 *
 * Event types are tracked separately because each has its own handler. A failing type is paused
 * while the others continue. Its messages that are ahead of other types are deferred: they are
 * marked as failed without an attempt, which excludes them from the next fetch and blocks their
 * keys.
 *
 * Invariants:
 *   G1. The breaker opens when MESSAGES_MIN different messages of a type have failed since its last
 *       delivery. Repeated failures of one message count once.
 *   G2. One successful delivery of the type closes it.
 *   G3. At most MESSAGES_MIN IDs are stored per type.
 *   G4. A type with an open breaker is paused with increasing backoff. The whole edge is paused
 *       when all of its types are, or when DEFERRED_MAX messages were deferred in one pause without
 *       any delivery.
 *
 * Source: common-cause failures in reliability engineering (IEC 61508-6, annex D).
 */
import type { World } from '../../base/world/index.ts'
import { ConsumerBackoff } from './consumer-backoff.ts'

/**
 * The number of different failing messages that opens the breaker. With a higher value, a bad
 * release could dead-letter more messages before it opens. With a lower one, a few real poison
 * messages would pause their whole type.
 */
export const MESSAGES_MIN = 5

/**
 * The maximum number of messages deferred in one pause, which bounds the work that a broken
 * consumer causes its producer.
 */
export const DEFERRED_MAX = 100_000

/** The fields of a message that the breaker needs. */
interface MessageRef {
  readonly id: string
  /** The event type, such as `orders.placed`. */
  readonly event: string
}

/** The failures of one event type since its last successful delivery. */
interface TypeFailures {
  readonly ids: Set<string>
  readonly backoff: ConsumerBackoff
  readonly failure: unknown
}

/** The circuit breakers for the event types of one edge. */
export class EventTypeBreaker {
  readonly #world: Pick<World, 'clock' | 'random'>
  readonly #eventTypes: readonly string[]
  readonly #failuresByType = new Map<string, TypeFailures>()
  #deferredCount = 0

  /** `eventTypes` lists all event types that the edge carries. */
  constructor(world: Pick<World, 'clock' | 'random'>, eventTypes: readonly string[]) {
    this.#world = world
    this.#eventTypes = eventTypes
  }

  /** Records that the consumer failed to process a message. */
  recordFailure({ id, event }: MessageRef, failure: unknown): void {
    const { clock, random } = this.#world
    const { ids = new Set<string>(), backoff = new ConsumerBackoff(clock, random) } =
      this.#failuresByType.get(event) ?? {}
    this.#failuresByType.set(event, { ids, backoff, failure })
    if (ids.size < MESSAGES_MIN) ids.add(id)
    if (!this.isOpen(event)) return
    // Each pause gets a new allowance of deferrals, because messages of a working type may now be
    // within reach.
    if (!backoff.isActive()) this.#deferredCount = 0
    backoff.recordFailure(failure)
  }

  /** Records that messages of this type were delivered. */
  recordSuccess(event: string): void {
    this.#failuresByType.delete(event)
    this.#deferredCount = 0
  }

  /** Records that `count` messages were deferred. */
  recordDeferred(count: number): void {
    this.#deferredCount += count
  }

  /** Returns true if messages of this type are failing regardless of their content. */
  isOpen(event: string): boolean {
    return (this.#failuresByType.get(event)?.ids.size ?? 0) >= MESSAGES_MIN
  }

  /** Returns true while messages of this type should not be attempted. */
  isPaused(event: string): boolean {
    return this.#failuresByType.get(event)?.backoff.isActive() ?? false
  }

  /** Returns the most recent failure of this type. */
  lastFailureOf(event: string): unknown {
    return this.#failuresByType.get(event)?.failure
  }

  /** The event types that are paused. */
  get pausedTypes(): readonly string[] {
    return [...this.#failuresByType.keys()].filter((event) => this.isPaused(event))
  }

  /** True while no message on the edge should be attempted. */
  get isEdgePaused(): boolean {
    if (this.#failuresByType.size === 0) return false
    if (this.#deferredCount >= DEFERRED_MAX) return this.pausedTypes.length > 0
    return this.#eventTypes.every((event) => this.isPaused(event))
  }
}
