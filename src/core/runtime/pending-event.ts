/**
 * The events that a transaction has emitted, before they are written to the outbox.
 */
import type { Trace } from '../telemetry/trace-context.ts'

/**
 * The time of a delayed delivery: milliseconds after the row is written, or milliseconds since the
 * Unix epoch.
 */
export type DeliveryTime = { readonly afterMs: number } | { readonly atMs: number }

/** A validated event that has not been written to the outbox yet. */
export interface PendingEvent {
  /** The name of the event in its contract. */
  readonly event: string
  /** The name of that contract. @defaultValue the service's own */
  readonly contract?: string
  /** The ordering key, or an empty string if the event declares none. */
  readonly key: string
  /** JSON data that was captured when the event was emitted. */
  readonly payload: unknown
  /** When to deliver the event. If absent, it is delivered immediately. */
  readonly due?: DeliveryTime | undefined
  /**
   * The trace of the operation that emitted the event. Defaults to the trace that is current when
   * the row is written.
   */
  readonly trace?: Trace | undefined
  /** The encoded principal of the operation that emitted the event, if it has one. */
  readonly principal?: string
  /** The tenant of that principal, or its ID if it has no tenant. */
  readonly account?: string | undefined
  /** The tenant that the subscribers act for, if the application has named one. */
  readonly tenant?: string
  /** The jobs and runs that have led to the event (`core/runtime/origins.ts`). */
  readonly origins?: string | undefined
  /** Present if a receipt names the event. Otherwise the outbox writer chooses these. */
  readonly identity?: { readonly id: string; readonly hlc: string }
  /** Present if the event is also stored in a stream. Its message must agree with the stream. */
  readonly stored?: {
    readonly id: string
    readonly hlc: string
    readonly atMs: number
    readonly position: string
  }
}

/** An event that was emitted in this transaction. Its validation may still be in progress. */
export interface BufferedEvent {
  /** The size of its payload as JSON. */
  readonly bytes: number
  readonly resolve: () => PendingEvent | Promise<PendingEvent>
}
