/**
 * Helpers for tests that inspect traces.
 */
import assert from 'node:assert/strict'
import type { FinishedSpan } from 'holdfast'

/** Checks that each span was reported once, and that its parent and links were reported too. */
export function assertComplete(spans: readonly FinishedSpan[]): void {
  const ids = new Set(spans.map(({ traceId, spanId }) => `${traceId}:${spanId}`))
  assert.equal(ids.size, spans.length, 'a span was reported twice')
  const orphans = spans.filter(({ traceId, parentSpanId, links }) =>
    [...links, ...(parentSpanId === undefined ? [] : [{ traceId, spanId: parentSpanId }])].some(
      (each) => !ids.has(`${each.traceId}:${each.spanId}`),
    ),
  )
  assert.deepEqual(orphans, [])
}

/** Returns the names from the root to each span with this name, joined with ` > `. */
export function pathsTo(spans: readonly FinishedSpan[], name: string): readonly string[] {
  const byId = new Map(spans.map((span) => [span.spanId, span]))
  const pathOf = (span: FinishedSpan): string => {
    const parent = byId.get(span.parentSpanId ?? '')
    return parent === undefined ? span.name : `${pathOf(parent)} > ${span.name}`
  }
  return spans.filter((span) => span.name === name).map(pathOf)
}
