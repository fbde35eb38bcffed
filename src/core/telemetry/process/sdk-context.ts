/**
 * The few values that a caller of an OpenTelemetry SDK normally takes from `@opentelemetry/api`.
 *
 * They implement the interfaces of that package, so that Holdfast does not have to load it. An
 * application's copy is out of reach if it is bundled, or is only a dependency of its monitoring agent.
 */
import type { Context, Span, SpanContext, TraceState } from '@opentelemetry/api'

/** The context key of the active span, which all copies of the API share. */
export const ACTIVE_SPAN: symbol = Symbol.for('OpenTelemetry Context Key SPAN')

/** A context without values. */
export const ROOT_CONTEXT: Context = createContext(new Map())

function createContext(values: ReadonlyMap<symbol, unknown>): Context {
  return {
    getValue: (key) => values.get(key),
    setValue: (key, value) => createContext(new Map(values).set(key, value)),
    deleteValue: (key) => createContext(new Map(values).set(key, undefined)),
  }
}

/** Returns the IDs of the span in `context`, if it has a valid one. */
export function findSpanContext(context: Context): SpanContext | undefined {
  // Only spans are stored under this key.
  const found = (context.getValue(ACTIVE_SPAN) as Span | undefined)?.spanContext()
  return found !== undefined && hasValidIds(found) ? found : undefined
}

/** Returns false for the IDs of a tracer that is turned off, which are all zeros. */
export function hasValidIds({ traceId, spanId }: SpanContext): boolean {
  return /^(?!0+$)[\da-f]{32}$/i.test(traceId) && /^(?!0+$)[\da-f]{16}$/i.test(spanId)
}

/** Creates a span that records nothing, and stands for a parent in another process. */
export function createRemoteSpan(spanContext: SpanContext): Span {
  const ignore = (): Span => span
  const span: Span = {
    spanContext: () => spanContext,
    isRecording: () => false,
    setAttribute: ignore,
    setAttributes: ignore,
    addEvent: ignore,
    addLink: ignore,
    addLinks: ignore,
    setStatus: ignore,
    updateName: ignore,
    recordException: ignore,
    end: ignore,
  }
  return span
}

/** Parses a `tracestate` header that has already been validated. */
export function parseTraceState(header: string): TraceState {
  return createTraceState(header.split(',').flatMap((each) => each.trim() || []))
}

/** A member that is set moves to the front, as W3C Trace Context requires. */
function createTraceState(members: readonly string[]): TraceState {
  const without = (key: string): string[] => members.filter((each) => !each.startsWith(`${key}=`))
  return {
    get: (key) => members.find((each) => each.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key, value) => createTraceState([`${key}=${value}`, ...without(key)]),
    unset: (key) => createTraceState(without(key)),
    serialize: () => members.join(','),
  }
}
