/**
 * The tracer port. A tracer is asked when work begins, decides whether it is sampled and supplies
 * the IDs that are sent to other services (ADR 0047).
 *
 * Invariants:
 *   sampled-spans-are-reported-once: A sampled span is reported exactly once, and its parent is a sampled span or it
 *     has none.
 *   tracing-changes-no-simulation: Tracing does not use the `World`'s randomness or timers, and adds no step to a
 *     promise chain. A simulation therefore has the same outcome with and without it.
 *   tracer-never-throws: No method of a tracer or a span throws.
 */
import { isError } from '../base/errors/is-error.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import type { SpanAttributes, SpanKind, SpanLink } from './span.ts'
import type { Trace } from './trace-context.ts'

/** Describes a span that is about to start. */
export interface SpanDetails {
  readonly name: string
  readonly kind: SpanKind
  /** The attributes that are known in advance. An SDK's sampler can read them. */
  readonly attributes?: SpanAttributes
  readonly links?: readonly SpanLink[]
  /** IDs that the caller has already drawn from the `World`. A tracer may use others. */
  readonly ids?: Partial<Pick<Trace, 'traceId' | 'spanId' | 'traceBaggage'>>
  /** True if the application's active span must not become the parent, as for background work. */
  readonly isDetached?: boolean
}

/** A span that has started. It is also the trace context of the work inside it. */
export interface Span extends Trace {
  /** True if the span is sampled and has not ended. */
  readonly isRecording: boolean
  /** Starts a child. Returns `undefined` if this span is not sampled. */
  child(details: SpanDetails): Span | undefined
  /** Ends the span, as failed if there is an `errorType`. Further calls have no effect. */
  end(errorType?: string, attributes?: SpanAttributes): void
}

/** Starts the spans of one service. */
export interface Tracer {
  /** False while spans would go nowhere, so that callers can skip describing them. */
  readonly isEnabled: boolean
  /** Returns `undefined` if no span could be started. */
  start(parent: Trace | undefined, details: SpanDetails): Span | undefined
}

/** Returns true if the trace context belongs to a span of this process. */
export function isSpan(trace: Trace | undefined): trace is Span {
  return trace !== undefined && 'isRecording' in trace
}

/** Returns the value of `error.type` for a thrown value. It never contains a message. */
export function errorTypeOf(error: unknown): string {
  if (isHoldfastError(error)) return error.code
  const name: unknown = isError(error) && error.name
  return typeof name === 'string' && /^\w{1,64}$/.test(name) ? name : '_OTHER'
}

/** Ends the span when `work` settles, and returns `work` itself (tracing-changes-no-simulation). */
export function endWith<T>(span: Span | undefined, work: Promise<T>): Promise<T> {
  if (span?.isRecording === true) {
    work.then(
      () => span.end(),
      (error: unknown) => span.end(errorTypeOf(error)),
    )
  }
  return work
}
