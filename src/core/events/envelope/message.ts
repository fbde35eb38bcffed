/**
 * The message type, which represents one event on one edge, both in the outbox and on the wire.
 */

/** One event addressed to one subscriber. */
export interface Message {
  /** The consumer's deduplication key. It is the same on every attempt and on every edge. */
  readonly id: string
  /** The edge name, such as `orders>inventory`. */
  readonly edge: string
  /** The event type, such as `orders.placed`. */
  readonly event: string
  /** The ordering key within the edge, or an empty string if the event declares none. */
  readonly key: string
  readonly payload: unknown
  /** The producer's wall-clock time, in ISO 8601. It is not used for ordering. */
  readonly time: string
  /**
   * An ISO 8601 time before which the event is known to have had no effect. Its age counts from
   * then (`retention.ts`).
   */
  readonly ageFrom?: string
  readonly traceparent: string
  /** The HLC timestamp of the emission, as text. Events from external producers have none. */
  readonly hlc?: string
  /** The encoded principal that the event was emitted for, if any. */
  readonly principal?: string
  /** The tenant that the application has named, if any. */
  readonly tenant?: string
  /** The jobs and runs that have led to the event (`core/runtime/origins.ts`). */
  readonly origins?: string
  /** The schema version of the payload. @defaultValue 1 */
  readonly version?: number
  /** The event's place in its stream (`extensions/event-sourcing/streams/position.ts`), if it was appended to one. */
  readonly streamPosition?: string
  /** The attempt number, starting at 1. */
  readonly attempt: number
}
