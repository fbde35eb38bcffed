/**
 * Parser for OpenTelemetry (OTLP) trace exports in JSON: either a single object, or one object per
 * line as collectors write it.
 *
 * A truncated or malformed file is rejected with a line number, because a partial map would be
 * misleading. Spans that lack required fields are counted and skipped.
 *
 * Invariants:
 *   oversized-export-is-rejected: An export with more than `SPANS_MAX` spans is rejected.
 *   span-names-are-sanitized: Names have at most `NAME_MAX` characters and contain no control characters. Some names
 *     are entire SQL statements, and all of them end up in a terminal or a diagram.
 *
 * @see https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding
 * @see https://opentelemetry.io/docs/specs/otel/protocol/file-exporter/
 */
import { escapeText, HoldfastError } from 'holdfast/internal'
import { isObject, type JsonObject } from '../json-schema.ts'

/** A unit of work in one service. */
export interface Span {
  /** The trace id and span id combined, which is unique within the file. */
  readonly id: string
  readonly traceId: string
  /** The parent's id in the same format. The parent may be missing from the file. */
  readonly parent: string | undefined
  /** The ids of linked spans, such as the span that sent a message. */
  readonly links: readonly string[]
  readonly service: string
  readonly name: string
  readonly kind: 'internal' | 'server' | 'client' | 'producer' | 'consumer'
  readonly startMs: number
  readonly endMs: number
  readonly isFailed: boolean
  /** The attributes that have string or numeric values. */
  readonly attributes: ReadonlyMap<string, string | number>
}

/** The valid spans of an export and the number of invalid ones. */
export interface TraceExport {
  readonly spans: readonly Span[]
  readonly invalidSpans: number
}

const SPANS_MAX = 1_000_000
const NAME_MAX = 80

/**
 * Parses an OTLP JSON trace export.
 *
 * @throws HF_TRACES_INVALID (effect none) with the number of the line that is invalid JSON, is
 *   truncated or contains no traces.
 */
export function readOtlp(text: string, file: string): TraceExport {
  const spans: Span[] = []
  let invalidSpans = 0
  for (const { document, line } of parseDocuments(text, file)) {
    for (const each of rawSpans(document, { file, line })) {
      const span = parseSpan(each)
      if (span === undefined) invalidSpans += 1
      else spans.push(span)
    }
    if (spans.length > SPANS_MAX)
      throwInvalid(
        file,
        line,
        `the export has more than ${SPANS_MAX} spans`,
        'Export a shorter time range.',
      )
  }
  return { spans, invalidSpans }
}

interface FileLocation {
  readonly file: string
  readonly line: number
}

/**
 * Yields one document per line if the first line is valid JSON, and otherwise the whole file as one
 * document.
 */
function* parseDocuments(
  text: string,
  file: string,
): Generator<{ readonly document: unknown; readonly line: number }> {
  const lines = text.split('\n')
  const first = lines.findIndex((line) => line.trim() !== '')
  if (first === -1) throwInvalid(file, 1, 'the file is empty')
  const isSingleDocument = tryParseJson(lines[first] ?? '') === undefined
  if (isSingleDocument && lines.slice(first + 1).some((line) => line.trim() !== '')) {
    yield { document: parseWholeFile(text, file, lines.length), line: first + 1 }
    return
  }
  for (const [index, line] of lines.entries()) {
    if (line.trim() === '') continue
    const found = tryParseJson(line)
    if (found === undefined) throwInvalid(file, index + 1, describeInvalidJson(line))
    yield { document: found.document, line: index + 1 }
  }
}

function tryParseJson(text: string): { readonly document: unknown } | undefined {
  try {
    return { document: JSON.parse(text) }
  } catch {
    return undefined
  }
}

function parseWholeFile(text: string, file: string, lines: number): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    const [, line] = /\(line (\d+) column/.exec(String(error)) ?? []
    // A parse error without a position means that the input ended early.
    const at = line === undefined ? lines : Number(line)
    return throwInvalid(
      file,
      at,
      describeInvalidJson(text.split('\n')[at - 1] ?? ''),
      undefined,
      error,
    )
  }
}

function describeInvalidJson(line: string): string {
  const end = escapeText(line.trimEnd().slice(-30))
  return `invalid or truncated JSON, ending in \`${end}\``
}

function rawSpans(document: unknown, { file, line }: FileLocation): readonly unknown[] {
  if (!isObject(document) || !Array.isArray(document['resourceSpans']))
    return throwInvalid(
      file,
      line,
      '`resourceSpans` is missing',
      'Export the traces in OTLP JSON format.',
    )
  return document['resourceSpans'].flatMap((resource: unknown) => {
    const service = serviceOf(resource)
    return listIn(resource, 'scopeSpans')
      .flatMap((scope) => listIn(scope, 'spans'))
      .map((span) => (isObject(span) ? { ...span, service } : span))
  })
}

function serviceOf(resource: unknown): string {
  const inner = isObject(resource) ? resource['resource'] : undefined
  const name = isObject(inner) ? parseAttributes(inner).get('service.name') : undefined
  return String(name ?? 'unknown_service')
}

function listIn(value: unknown, field: string): readonly unknown[] {
  const found = isObject(value) ? value[field] : undefined
  return Array.isArray(found) ? found : []
}

const KINDS = ['internal', 'internal', 'server', 'client', 'producer', 'consumer'] as const

function parseSpan(raw: unknown): Span | undefined {
  if (!isObject(raw)) return undefined
  const { traceId, spanId, parentSpanId, name, service, status } = raw
  const [startMs, endMs] = [nanosToMs(raw['startTimeUnixNano']), nanosToMs(raw['endTimeUnixNano'])]
  if (!isId(traceId) || !isId(spanId) || !(endMs >= startMs)) return undefined
  const attributes = parseAttributes(raw)
  return {
    id: `${traceId}:${spanId}`,
    traceId,
    parent: isId(parentSpanId) ? `${traceId}:${parentSpanId}` : undefined,
    links: listIn(raw, 'links').flatMap(parseLink),
    // Services that share a process and its SDK have the same resource.
    service: String(attributes.get('holdfast.service') ?? service),
    name: typeof name === 'string' ? sanitizeName(name) : 'unnamed',
    kind: parseKind(raw['kind']),
    startMs,
    endMs,
    isFailed: isObject(status) && [2, 'STATUS_CODE_ERROR'].some((each) => each === status['code']),
    attributes,
  }
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= 64
}

function nanosToMs(nanos: unknown): number {
  // OTLP encodes 64-bit integers as strings. A double is accurate to a quarter of a microsecond for
  // current timestamps.
  return typeof nanos === 'string' || typeof nanos === 'number' ? Number(nanos) / 1e6 : Number.NaN
}

/** The specification encodes kinds as numbers, but some exporters write names. */
function parseKind(kind: unknown): Span['kind'] {
  if (typeof kind === 'number') return KINDS[kind] ?? 'internal'
  const name = String(kind).replace('SPAN_KIND_', '').toLowerCase()
  return KINDS.find((each) => each === name) ?? 'internal'
}

function parseLink(link: unknown): readonly string[] {
  if (!isObject(link)) return []
  const { traceId, spanId } = link
  return isId(traceId) && isId(spanId) ? [`${traceId}:${spanId}`] : []
}

function parseAttributes(owner: JsonObject): ReadonlyMap<string, string | number> {
  const found = new Map<string, string | number>()
  for (const each of listIn(owner, 'attributes')) {
    if (!isObject(each) || !isObject(each['value'])) continue
    const { stringValue, intValue, doubleValue } = each['value']
    const value = stringValue ?? (intValue === undefined ? doubleValue : Number(intValue))
    if (typeof value === 'string' || typeof value === 'number')
      found.set(String(each['key']), typeof value === 'string' ? sanitizeName(value) : value)
  }
  return found
}

function sanitizeName(name: string): string {
  const truncated = name.length > NAME_MAX ? `${name.slice(0, NAME_MAX - 1)}…` : name
  return truncated.replaceAll(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' ')
}

function throwInvalid(
  file: string,
  line: number,
  detail: string,
  fix = 'Export the traces again, and wait for the export to finish before copying the file.',
  cause?: unknown,
): never {
  throw new HoldfastError('HF_TRACES_INVALID', {
    detail: `${file}, line ${line}: ${detail}`,
    fix,
    cause,
  })
}
