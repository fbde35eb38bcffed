/**
 * The span of one received event. It is a child of the span that created the event, so that a trace
 * continues across any broker and any delay.
 *
 * @see https://opentelemetry.io/docs/specs/semconv/messaging/messaging-spans/
 */
import { isSampled, parseTraceparent, type Trace } from '../../telemetry/trace-context.ts'
import type { Span, Tracer } from '../../telemetry/tracer.ts'
import type { SpanLink } from '../../telemetry/span.ts'
import type { Envelope } from '../envelope/envelope.ts'

/** An event, and the trace context that it has if no span is started. */
export interface TracedEvent {
  readonly envelope: Envelope
  /** The `traceparent` of the request, if the event is its only one. */
  readonly parent: Trace | undefined
  readonly context: { readonly trace: Trace; readonly operation: string }
}

/**
 * Starts a span for each event of one handler invocation. A batch runs in the span of its first
 * event, which links to the other events. Their spans link back to it.
 */
export function startProcessSpans(
  tracer: Tracer | undefined,
  events: readonly TracedEvent[],
): readonly (Span | undefined)[] {
  const [first, ...others] = events
  if (tracer?.isEnabled !== true || first === undefined) return []
  const start = (event: TracedEvent, linked: readonly (Trace | undefined)[]): Span | undefined => {
    const { envelope, context } = event
    return tracer.start(parentOf(event), {
      name: `process ${envelope.event}`,
      kind: 'consumer',
      attributes: {
        'messaging.system': 'holdfast',
        'messaging.operation.type': 'process',
        'messaging.operation.name': 'process',
        'messaging.destination.name': envelope.event,
        'messaging.message.id': envelope.id,
        'holdfast.edge': envelope.edge,
        'holdfast.operation': context.operation,
        ...(others.length > 0 ? { 'messaging.batch.message_count': events.length } : undefined),
      },
      links: linked.flatMap(toLink),
      ids: context.trace,
      isDetached: true,
    })
  }
  const firstSpan = start(first, others.map(parentOf))
  return [firstSpan, ...others.map((each) => start(each, [firstSpan]))]
}

function parentOf({ envelope, parent }: TracedEvent): Trace | undefined {
  return parseTraceparent(envelope.traceparent) ?? parent
}

function toLink(trace: Trace | undefined): readonly SpanLink[] {
  if (trace === undefined || !isSampled(trace)) return []
  return [{ traceId: trace.traceId, spanId: trace.spanId }]
}
