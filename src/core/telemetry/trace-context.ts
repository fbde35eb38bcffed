/**
 * Parses and formats the W3C Trace Context and Baggage headers, which identify a request across
 * services.
 *
 * @see https://www.w3.org/TR/trace-context/ version 00, and https://www.w3.org/TR/baggage/
 */
import type { Random } from '../base/world/world.ts'
import { randomHex } from '../base/world/random.ts'
import { parseTracestate } from './tracestate.ts'

/** Identifies a span within a trace. Both IDs are lowercase hexadecimal. */
export interface Trace {
  readonly traceId: string
  readonly spanId: string
  /**
   * The trace flags, where `'01'` means sampled. They are propagated so that downstream services do
   * not record unsampled traces.
   */
  readonly flags: string
  /** The `tracestate` and `baggage` headers that arrived with the trace. */
  readonly traceBaggage: TraceBaggage | undefined
  /** Runs `work` with this span as the active one of the application's OpenTelemetry SDK. */
  activate?<T>(work: () => T): T
}

/** Holds the headers that are propagated with a trace. Holdfast does not interpret them. */
export interface TraceBaggage {
  /** Vendor-specific tracing data. */
  readonly tracestate: string | undefined
  /**
   * Application-defined values, such as a tenant. They are sent only to services in the same
   * system.
   */
  readonly baggage: string | undefined
}

/**
 * Longer baggage is dropped, because every downstream service would pay for it. The limit is the
 * minimum that the standard requires.
 */
const BAGGAGE_CHARS_MAX = 8_192

/**
 * The length of the version, trace ID, span ID and flags, separated by dashes. Later versions may
 * append more fields.
 */
const TRACEPARENT_CHARS = 55

/** Parses a `traceparent` header. Returns `undefined` if it is absent, malformed or repeated. */
export function parseTraceparent(header: string | undefined): Trace | undefined {
  if (header === undefined || header.length < TRACEPARENT_CHARS) return undefined
  if (header.startsWith('ff') || !hasValidEnd(header)) return undefined
  // The fields have fixed offsets. This runs for every request, and a regular expression is five
  // times slower.
  const hasDashes = header[2] === '-' && header[35] === '-' && header[52] === '-'
  const hasValidIds =
    isValidId(scanCharClasses(header, 3, 35)) && isValidId(scanCharClasses(header, 36, 52))
  if (
    !hasDashes ||
    !hasValidIds ||
    ((scanCharClasses(header, 0, 2) | scanCharClasses(header, 53, 55)) & OTHER) !== 0
  )
    return undefined
  const flags = FLAGS[Number.parseInt(header[54] ?? '', 16) % FLAGS.length] ?? NOT_SAMPLED
  return {
    traceId: header.slice(3, 35),
    spanId: header.slice(36, 52),
    flags,
    traceBaggage: undefined,
  }
}

/** Only a later version may have more fields. A comma joins the values of a repeated header. */
function hasValidEnd(header: string): boolean {
  if (header.length === TRACEPARENT_CHARS) return true
  return !header.startsWith('00') && header[TRACEPARENT_CHARS] === '-' && !header.includes(',')
}

/**
 * Reads the `tracestate` and `baggage` headers of a request. Returns `undefined` if both are
 * absent. `tracestate` is dropped if it is invalid or has no valid `traceparent`.
 */
export function readTraceBaggage(
  headers: Readonly<Record<string, string | undefined>>,
): TraceBaggage | undefined {
  const { tracestate, baggage } = headers
  if (tracestate === undefined && baggage === undefined) return undefined
  const hasState =
    tracestate !== undefined && parseTraceparent(headers['traceparent']) !== undefined
  return {
    tracestate: hasState ? parseTracestate(tracestate) : undefined,
    baggage: baggage !== undefined && baggage.length > BAGGAGE_CHARS_MAX ? undefined : baggage,
  }
}

/**
 * The combinations of the two flags that version 00 defines: sampled and random trace ID. Other
 * flags are not propagated.
 */
const FLAGS = ['00', '01', '02', '03'] as const
const NOT_SAMPLED = '00'

/** Returns true if the span is recorded. */
export function isSampled({ flags }: Trace): boolean {
  return flags === '01' || flags === '03'
}

/**
 * Digits 8 to 11 of the trace IDs that Holdfast creates. Load shedding reads the first digits and
 * sampling reads the last ones.
 */
const OWN_TRACE_MARK = '0000'

/**
 * Returns true if the trace was started by a Holdfast process that has no tracer. The standard has
 * no flag for that. Calling the trace sampled would give spans a parent that is never exported, and
 * calling it unsampled would turn off tracing in every service that the process calls.
 */
export function isUndecided({ flags, traceId }: Trace): boolean {
  return flags === NOT_SAMPLED && traceId.startsWith(OWN_TRACE_MARK, 8)
}

/**
 * Character classes, one bit each: 1 for zero, 2 for the other lowercase hexadecimal digits, and 4
 * for anything else.
 */
const [DIGIT, OTHER] = [2, 4]
const CHAR_CLASSES = Uint8Array.from({ length: 128 }, (_, code) => {
  const digit = '0123456789abcdef'.indexOf(String.fromCharCode(code))
  return digit === 0 ? 1 : digit > 0 ? DIGIT : OTHER
})

/** Returns the bitwise OR of the character classes in the range. */
function scanCharClasses(text: string, from: number, to: number): number {
  let classes = 0
  for (let at = from; at < to; at += 1) classes |= CHAR_CLASSES[text.charCodeAt(at)] ?? OTHER
  return classes
}

/** A valid ID is hexadecimal and not all zeros. */
function isValidId(classes: number): boolean {
  return (classes & (DIGIT | OTHER)) === DIGIT
}

/** Formats the trace as a `traceparent` header. */
export function formatTraceparent(trace: Trace): string {
  return `00-${trace.traceId}-${trace.spanId}-${trace.flags}`
}

/**
 * Formats a `traceparent` header with a new span ID, for callers that do not need the ID itself.
 */
export function childTraceparent(random: Random, { traceId, flags }: Trace): string {
  return `00-${traceId}-${randomHex(random, 8)}-${flags}`
}

/** Starts a new trace, which is undecided until it reaches a tracer. */
export function newTrace(random: Random, traceBaggage?: TraceBaggage): Trace {
  const digits = randomHex(random, 16)
  const trace = {
    traceId: `${digits.slice(0, 8)}${OWN_TRACE_MARK}${digits.slice(12)}`,
    spanId: randomHex(random, 8),
    flags: NOT_SAMPLED,
    traceBaggage,
  }
  // An attempt keeps it (attempts-keep-no-literals in `queue/item-slot.ts`).
  return { ...trace }
}

/** Creates a new span in the parent's trace, or starts a new trace if there is no parent. */
export function childTrace(
  random: Random,
  parent: Trace | undefined,
  traceBaggage: TraceBaggage | undefined = parent?.traceBaggage,
): Trace {
  if (parent === undefined) return newTrace(random, traceBaggage)
  return {
    traceId: parent.traceId,
    spanId: randomHex(random, 8),
    flags: parent.flags,
    traceBaggage,
  }
}
