/**
 * The identity of a request across services: W3C trace context, without any vendor.
 *
 * @see https://www.w3.org/TR/trace-context/ version 00, and https://www.w3.org/TR/baggage/
 */
import { type Random, randomHex } from '../world/index.ts'

/** Where a piece of work stands in its trace. Both ids are lower-case hexadecimal. */
export interface Trace {
  readonly traceId: string
  readonly spanId: string
  /** `'01'`: whoever began the trace records it. Passed on, or a trace that nobody records would be paid for below. */
  readonly flags: string
  /** What came with it. */
  readonly luggage: Luggage | undefined
}

/** What others gave a trace to carry. It is passed on from call to call, and not read. */
export interface Luggage {
  /** The marks of tracing vendors. */
  readonly tracestate: string | undefined
  /** Words of the caller's own, such as a tenant. Services of the same system alone are given them. */
  readonly baggage: string | undefined
}

/** Longer luggage is left behind: each service would pay for it. In characters, the least that the standards ask for. */
const LUGGAGE_CHARS_MAX = { tracestate: 512, baggage: 8_192 } as const

/** Version, trace, span and flags, with a dash between each; what follows belongs to later versions. */
const TRACEPARENT_CHARS = 55

/** The trace in a `traceparent` header, or `undefined` if it is absent or malformed. */
export function parseTraceparent(header: string | undefined): Trace | undefined {
  if (header === undefined || header.length < TRACEPARENT_CHARS) return undefined
  // Each part stands at a place of its own. Every request passes here: a regular expression costs five times as much.
  const hasDashes = header[2] === '-' && header[35] === '-' && header[52] === '-'
  const areIds = isId(kindsIn(header, 3, 35)) && isId(kindsIn(header, 36, 52))
  if (!hasDashes || !areIds || ((kindsIn(header, 0, 2) | kindsIn(header, 53, 55)) & OTHER) !== 0)
    return undefined
  const flags = FLAGS[Number.parseInt(header[54] ?? '', 16) % FLAGS.length] ?? RECORDED
  return { traceId: header.slice(3, 35), spanId: header.slice(36, 52), flags, luggage: undefined }
}

/** The luggage in the headers of a request, or `undefined` if there is none. */
export function luggageIn(
  headers: Readonly<Record<string, string | undefined>>,
): Luggage | undefined {
  const { tracestate, baggage } = headers
  if (tracestate === undefined && baggage === undefined) return undefined
  return { tracestate: carried('tracestate', tracestate), baggage: carried('baggage', baggage) }
}

function carried(kind: keyof Luggage, text: string | undefined): string | undefined {
  return text === undefined || text.length > LUGGAGE_CHARS_MAX[kind] ? undefined : text
}

/** The two flags that version 00 knows: recorded, and drawn at random. Others are not passed on. */
const FLAGS = ['00', '01', '02', '03'] as const
const RECORDED = '01'

/** Kinds of characters, one bit each: zero, the other lower-case hexadecimal digits, and what is none. */
const [DIGIT, OTHER] = [2, 4]
const kinds = Uint8Array.from({ length: 128 }, (_, code) => {
  const place = '0123456789abcdef'.indexOf(String.fromCharCode(code))
  return place === 0 ? 1 : place > 0 ? DIGIT : OTHER
})

/** The kinds of all characters there. */
function kindsIn(text: string, from: number, to: number): number {
  let found = 0
  for (let at = from; at < to; at += 1) found |= kinds[text.charCodeAt(at)] ?? OTHER
  return found
}

/** An id is not all zeros. */
function isId(found: number): boolean {
  return (found & (DIGIT | OTHER)) === DIGIT
}

/** The header that carries the trace on. */
export function formatTraceparent(trace: Trace): string {
  return `00-${trace.traceId}-${trace.spanId}-${trace.flags}`
}

/** The header that carries the trace on under a new span, whose id nobody else asks for. */
export function childTraceparent(random: Random, { traceId, flags }: Trace): string {
  return `00-${traceId}-${randomHex(random, 8)}-${flags}`
}

/** A trace that begins here. */
export function newTrace(random: Random, luggage?: Luggage): Trace {
  return { traceId: randomHex(random, 16), spanId: randomHex(random, 8), flags: RECORDED, luggage }
}

/** A new span in the same trace; a new trace where there was none. */
export function childTrace(
  random: Random,
  parent: Trace | undefined,
  luggage: Luggage | undefined = parent?.luggage,
): Trace {
  if (parent === undefined) return newTrace(random, luggage)
  return { traceId: parent.traceId, spanId: randomHex(random, 8), flags: parent.flags, luggage }
}
