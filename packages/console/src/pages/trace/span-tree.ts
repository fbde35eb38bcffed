/**
 * Arranges the spans of a trace as a tree, and finds where its failures began.
 *
 * Spans come from other processes, so a parent can be missing and parents can even form a cycle.
 */
import type { LogLine, Span } from '../../api/types.ts'

/** One row of the waterfall. */
export interface SpanRow {
  readonly span: Span
  readonly depth: number
  readonly hasChildren: boolean
}

/** Lists the spans depth first, without the descendants of the collapsed ones. */
export function toRows(spans: readonly Span[], collapsed: ReadonlySet<string>): readonly SpanRow[] {
  const ids = new Set(spans.map(({ spanId }) => spanId))
  const children = Map.groupBy(spans, ({ parentSpanId }) => parentSpanId)
  const visited = new Set<Span>()
  const rows: SpanRow[] = []
  function visit(span: Span, depth: number, isHidden: boolean): void {
    if (visited.has(span)) return
    visited.add(span)
    const own = children.get(span.spanId) ?? []
    if (!isHidden) rows.push({ span, depth, hasChildren: own.length > 0 })
    for (const child of own) visit(child, depth + 1, isHidden || collapsed.has(span.spanId))
  }
  const roots = spans.filter(({ parentSpanId }) => !ids.has(parentSpanId ?? ''))
  // A span that no root reaches is part of a cycle.
  for (const span of [...roots, ...spans]) visit(span, 0, false)
  return rows
}

/**
 * The first span that failed although none of its children did. With `edge`, the search starts at the
 * first failure of that edge. The processing of an event counts as a child of the attempt to send it.
 */
export function findCause(spans: readonly Span[], edge?: string): Span | undefined {
  const failed = spans.filter(({ status }) => status === 'error')
  const children = Map.groupBy(failed, ({ parentSpanId }) => parentSpanId)
  let cause = failed.find((span) => span.edge === edge) ?? failed[0]
  for (let depth = 0; cause !== undefined && depth < failed.length; depth += 1) {
    const child: Span | undefined = children.get(cause.spanId)?.[0] ?? findConsumer(failed, cause)
    if (child === undefined) break
    cause = child
  }
  return cause
}

/** Returns the failed processing that made an attempt to send an event fail. The two are siblings. */
function findConsumer(failed: readonly Span[], send: Span): Span | undefined {
  if (send.attributes['messaging.operation.type'] !== 'send') return undefined
  const has = (span: Span, key: string) => span.attributes[key] === send.attributes[key]
  const all = failed.filter(
    (span) =>
      span.kind === 'consumer' && span.edge === send.edge && has(span, 'messaging.message.id'),
  )
  const endAtMs = send.startAtMs + send.durationMs
  // The clocks of two machines can differ by more than the duration of the attempt.
  return (
    all.find(({ startAtMs }) => startAtMs >= send.startAtMs && startAtMs <= endAtMs) ??
    all.find((span) => has(span, 'error.type'))
  )
}

/** The root cause that was logged in a failed span, or in the nearest span that failed with it. */
export function findRootCause(
  spans: readonly Span[],
  logs: readonly LogLine[],
  start: Span,
): string | null {
  const byId = new Map(spans.map((span) => [span.spanId, span]))
  let span: Span | undefined = start
  for (let depth = 0; span?.status === 'error' && depth < spans.length; depth += 1) {
    const { spanId } = span
    const line = logs.findLast((each) => each.spanId === spanId && each.rootCause !== null)
    if (line !== undefined) return line.rootCause
    span = byId.get(span.parentSpanId ?? '')
  }
  return null
}

/** True for a database statement that succeeded. These are hidden unless the user asks for them. */
export function isRoutineSql({ attributes, status }: Span): boolean {
  return status === 'ok' && 'db.query.text' in attributes
}

/** The time that was left of the deadline when the span started. */
export function remainingMs({ attributes }: Span): number | null {
  const value = attributes['holdfast.deadline.remaining_ms']
  return typeof value === 'number' ? value : null
}
