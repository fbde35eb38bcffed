/**
 * Finished spans as plain JSON, for the console and for listeners that use no OpenTelemetry SDK.
 *
 * A span contains names, numbers and IDs, but never an input, a response or a secret.
 */

/** The role of a span, as in OpenTelemetry. */
export type SpanKind = 'server' | 'client' | 'producer' | 'consumer' | 'internal'

/** Attributes, named by the OpenTelemetry semantic conventions or with the prefix `holdfast.`. */
export type SpanAttributes = Readonly<Record<string, string | number | boolean>>

/** Identifies a related span that is not the parent, such as another event of the same batch. */
export interface SpanLink {
  readonly traceId: string
  readonly spanId: string
}

/** A span that was sampled and has ended. docs/reference/telemetry.md lists the names and attributes. */
export interface FinishedSpan {
  /** 32 hex digits. */
  readonly traceId: string
  /** 16 hex digits. */
  readonly spanId: string
  /** Unset for the root of a trace. */
  readonly parentSpanId?: string
  readonly name: string
  readonly kind: SpanKind
  readonly service: string
  /** Wall-clock time in ms since the Unix epoch. It can have a fraction. */
  readonly startMs: number
  readonly durationMs: number
  /** A business error is `ok`. With `error`, the attribute `error.type` has the error code. */
  readonly status: 'ok' | 'error'
  readonly attributes: SpanAttributes
  readonly links: readonly SpanLink[]
}

/** Receives each sampled span synchronously when it ends. It must not block. Errors are ignored. */
export type SpanListener = (span: FinishedSpan) => void
