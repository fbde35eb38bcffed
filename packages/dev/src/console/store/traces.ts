/**
 * Stores spans, keeps a summary of each trace, and searches them.
 *
 * Invariants:
 *   stored-spans-are-bounded: At most `SPANS_MAX` spans are stored. The oldest traces are deleted whole.
 */
import { eventSeries, type FinishedSpan, type Page } from 'holdfast/internal'
import type { AttributeValue, Span, TraceQuery, TraceSummary } from '../api.ts'
import { Filter, type Optional, PAGE_SIZE, parseCursor, toPage } from './filter.ts'
import type { Storage } from './storage.ts'

/** The number of spans that are kept. */
export const SPANS_MAX = 150_000

const ATTRIBUTES_MAX = 64
const VALUE_CHARS_MAX = 1_000
const LINKS_MAX = 128

const UPSERT_TRACE = `
  insert into trace values (?1, ?2, ?3, ?4, ?5, 1, ?6, ?3) on conflict do update set
    name = iif(?4 <= start_at, ?2, name), service = iif(?4 <= start_at, ?3, service),
    start_at = min(start_at, ?4), end_at = max(end_at, ?5),
    span_count = span_count + 1, error_count = error_count + ?6,
    services = iif(instr(' ' || services || ' ', ' ' || ?3 || ' '), services, services || ' ' || ?3)`

/** Stores spans, and deletes the oldest traces if there are too many. Call it in a transaction. */
export function addSpans(
  storage: Storage,
  spans: readonly FinishedSpan[],
  spansMax: number = SPANS_MAX,
): void {
  if (spans.length === 0) return
  for (const span of spans) addSpan(storage, span)
  const excess = countSpans(storage) - spansMax
  if (excess <= 0) return
  const oldest = 'select trace_id from span order by id limit ?'
  for (const table of ['trace', 'link', 'span'])
    storage.run(`delete from ${table} where trace_id in (${oldest})`, excess)
}

function addSpan(storage: Storage, span: FinishedSpan): void {
  const { traceId, spanId, parentSpanId = null, name, kind, service, startMs, durationMs } = span
  const isError = Number(span.status === 'error')
  const links = span.links.slice(0, LINKS_MAX)
  const attributes = Object.entries(span.attributes)
    .slice(0, ATTRIBUTES_MAX)
    .map(([key, value]) => [key, shorten(value)] as const)
  storage.run(
    'insert into span values (null, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
    traceId,
    service,
    edgeOf(span),
    startMs,
    isError,
    workflowOf(span),
    [name, ...attributes.map(([, value]) => value)].join('\n').toLowerCase(),
    JSON.stringify(Object.fromEntries(attributes)),
    JSON.stringify({ spanId, parentSpanId, name, kind, durationMs, links }),
  )
  storage.run(UPSERT_TRACE, traceId, name, service, startMs, startMs + durationMs, isError)
  for (const link of links.filter((each) => each.traceId !== traceId))
    storage.run('insert or ignore into link values (?, ?)', traceId, link.traceId)
}

function shorten(value: AttributeValue): AttributeValue {
  return typeof value === 'string' ? value.slice(0, VALUE_CHARS_MAX) : value
}

/** Returns the ID of the edge on the map that a span belongs to. */
function edgeOf({ kind, attributes }: FinishedSpan): string | null {
  const { 'holdfast.edge': edge, 'messaging.destination.name': event } = attributes
  if (typeof edge === 'string') return typeof event === 'string' ? eventSeries(edge, event) : edge
  const isPublic = kind === 'server' && 'http.route' in attributes
  return isPublic ? `public>${String(attributes['holdfast.operation'])}` : null
}

function workflowOf({ service, attributes }: FinishedSpan): string | null {
  const { 'holdfast.workflow.name': name, 'holdfast.workflow.id': id } = attributes
  return name === undefined || id === undefined ? null : `${service} ${name} ${id}`
}

/** Returns the number of stored spans. */
export function countSpans(storage: Storage): number {
  return storage.number('select count(*) from span') ?? 0
}

/** Returns the start of the oldest stored trace. */
export function oldestTraceAtMs(storage: Storage): number | null {
  return storage.number('select min(start_at) from trace') ?? null
}

function selectTraces(storage: Storage, filter: Filter, limit: number): TraceSummary[] {
  const rows = storage.all<Omit<TraceSummary, 'services'> & { readonly services: string }>(
    `select trace_id as traceId, name, service, start_at as startAtMs, end_at - start_at as durationMs,
       span_count as spanCount, error_count as errorCount, services,
       (select attributes ->> '$."http.response.status_code"' from span
        where span.trace_id = trace.trace_id order by start_at, id desc limit 1) as statusCode,
       (select attributes ->> '$."holdfast.refusal"' from span
        where span.trace_id = trace.trace_id and instr(attributes, '"holdfast.refusal":')
        order by start_at limit 1) as refusal
     from trace where ${filter.sql} order by start_at desc, trace_id desc limit ?`,
    ...filter.values,
    limit,
  )
  return rows.map((row) => ({ ...row, services: row.services.split(' ').toSorted() }))
}

/** Returns the matching traces, newest first. */
export function searchTraces(storage: Storage, query: Optional<TraceQuery>): Page<TraceSummary> {
  const { edge, status, limit = PAGE_SIZE } = query
  const text = query.text?.trim().toLowerCase()
  const spans = new Filter()
    .and('edge = ?', edge)
    .and('is_error = ?', edge !== undefined && status === 'error' ? 1 : undefined)
    .and('service = ?', query.service)
    .and(
      'instr(search, ?) or substr(trace_id, 1, ?) = ?',
      text,
      text && Math.max(8, text.length),
      text,
    )
  if (query.attribute !== undefined) {
    const patterns = attributePatterns(query.attribute)
    spans.and(patterns.map(() => 'instr(attributes, ?)').join(' or '), ...patterns)
  }
  const traces = new Filter()
    .and('(start_at, trace_id) < (?, ?)', ...parseCursor(query.cursor))
    .and('end_at - start_at >= ?', query.minDurationMs)
    .and('(error_count > 0) = ?', status && Number(status === 'error'))
  if (!spans.isEmpty)
    traces.and(`trace_id in (select trace_id from span where ${spans.sql})`, ...spans.values)
  const rows = selectTraces(storage, traces, limit + 1)
  return toPage(rows, limit, ({ startAtMs, traceId }) => [startAtMs, traceId])
}

/** Returns the JSON texts of `key` or `key=value`. Searching for them avoids parsing each row. */
function attributePatterns(attribute: string): string[] {
  const [key = '', ...rest] = attribute.split('=')
  const name = `${JSON.stringify(key.trim())}:`
  if (rest.length === 0) return [name]
  const value = rest.join('=').trim()
  const isLiteral = /^(?:-?[\d.]+|true|false)$/.test(value)
  return [
    name + JSON.stringify(value),
    ...(isLiteral ? [`${name}${value},`, `${name}${value}}`] : []),
  ]
}

/** Returns the summary of one trace, if it is stored. */
export function findTrace(storage: Storage, traceId: string): TraceSummary | undefined {
  return selectTraces(storage, new Filter().and('trace_id = ?', traceId), 1)[0]
}

/** Returns up to 50 traces that link to a trace, or that it links to. */
export function findLinkedTraces(storage: Storage, traceId: string): TraceSummary[] {
  const linked = `trace_id in (
    select linked_id from link where trace_id = ? union select trace_id from link where linked_id = ?)`
  return selectTraces(storage, new Filter().and(linked, traceId, traceId), 50)
}

/** Returns the first 2,000 spans of a trace. */
export function readSpans(storage: Storage, traceId: string): Span[] {
  type Row = Pick<Span, 'service' | 'edge' | 'startAtMs' | 'status'> &
    Record<'attributes' | 'rest', string>
  const rows = storage.all<Row>(
    `select service, edge, start_at as startAtMs, iif(is_error, 'error', 'ok') as status, attributes, rest
     from span where trace_id = ? order by start_at, id desc limit 2000`,
    traceId,
  )
  return rows.map(({ rest, attributes, ...row }) => ({
    traceId,
    ...row,
    ...JSON.parse(rest),
    attributes: JSON.parse(attributes),
  }))
}

/** Returns the latest trace in which an edge failed between two times, with `code` if it is given. */
export function findFailedTraceId(
  storage: Storage,
  edge: string,
  sinceMs: number,
  untilMs: number = Infinity,
  code?: string,
): string | null {
  const [row] = storage.all<{ readonly id: string }>(
    `select trace_id as id from span where edge = ? and is_error = 1 and start_at between ? and ?
     and instr(attributes, ?) order by start_at desc limit 1`,
    edge,
    sinceMs,
    untilMs,
    code === undefined ? '{' : `"error.type":${JSON.stringify(code)}`,
  )
  return row?.id ?? null
}

/** Returns up to 20 traces that contain steps of a run, oldest first. */
export function findWorkflowTraceIds(
  storage: Storage,
  ...workflow: [string, string, string]
): string[] {
  const sql =
    'select trace_id as id from span where workflow = ? group by 1 order by min(start_at) limit 20'
  return storage.all<{ readonly id: string }>(sql, workflow.join(' ')).map(({ id }) => id)
}
