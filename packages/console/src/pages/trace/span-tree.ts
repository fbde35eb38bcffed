/**
 * Arranges the spans of a trace as a tree, and finds where its failures began.
 *
 * Spans come from other processes, so a parent can be missing and parents can even form a cycle.
 */
import type { Span } from '../../api/types.ts'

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
 * first failure of that edge.
 */
export function findCause(spans: readonly Span[], edge?: string): Span | undefined {
  const failed = spans.filter(({ status }) => status === 'error')
  const children = Map.groupBy(failed, ({ parentSpanId }) => parentSpanId)
  let cause = failed.find((span) => span.edge === edge) ?? failed[0]
  for (let depth = 0; cause !== undefined && depth < failed.length; depth += 1) {
    const child = children.get(cause.spanId)?.[0]
    if (child === undefined) break
    cause = child
  }
  return cause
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
