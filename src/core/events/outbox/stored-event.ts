/**
 * An event as the outbox and the work queue store it.
 */

/** The metadata that is stored with a payload, in the `headers` column. */
export interface OutboxHeaders {
  /** The event type, such as `orders.placed`. */
  readonly event: string
  readonly traceparent: string
  /**
   * The time of emission by the producer's wall clock, in ISO 8601. For a delayed event, it is the
   * due time.
   */
  readonly time: string
  /**
   * An ISO 8601 time before which the event is known to have had no effect. An operator's decision
   * sets it (`dead-letters.ts`).
   */
  readonly since?: string
  /** How long the event had waited when an operator's decision last reset its age. */
  readonly waitedMs?: number
  /** The HLC timestamp of the emission, as text. Rows written by older versions have none. */
  readonly hlc?: string
  /** The encoded principal that the event was emitted for, if any. */
  readonly principal?: string
  /** The tenant of that principal, or its ID if it has no tenant. */
  readonly account?: string
  /** The tenant that the subscribers act for, if the application has named one. */
  readonly tenant?: string
  /** The jobs and runs that have led to the event (`core/runtime/origins.ts`). */
  readonly origins?: string
  /** The schema version of the payload. @defaultValue 1 */
  readonly version?: number
  /** The event's place in its stream (`extensions/event-sourcing/streams/position.ts`), if it was appended to one. */
  readonly streamPosition?: string
  /**
   * The size of a large payload as JSON, in bytes. Small payloads are measured when they are read.
   */
  readonly bytes?: number
}

/** An event that is due for an attempt. */
export interface StoredEvent {
  readonly id: string
  /** The ordering key, or an empty string. */
  readonly key: string
  readonly payload: unknown
  readonly headers: OutboxHeaders
  /** The size of the payload as JSON, in bytes. */
  readonly bytes: number
  /** The milliseconds from when it was written or first due until it was read. */
  readonly ageMs: number
}

/**
 * The size of a row's payload in bytes. For a large payload it comes from the header, because measuring the
 * payload would take longer than sending it.
 */
export const PAYLOAD_BYTES_SQL = `coalesce((headers ->> 'bytes')::int, octet_length(payload::text))`
