/**
 * Text renderer for a service map derived from traces.
 */
import type { ObservedTraceEdge, TraceMap } from './traces.ts'
import type { Paint } from '../render/text.ts'
import { formatCount, formatDuration, formatList, plural, formatPercent } from 'holdfast/internal'

/** The maximum number of edges to print. The JSON output contains all of them. */
const ROWS_MAX = 200

/** Renders a trace map as lines of text. */
export function renderTraceText(
  map: TraceMap,
  paint: Paint = (_tone, text) => text,
): readonly string[] {
  const { services, edges, depth, traces, spans, invalidSpans, dropped } = map
  const counts = [
    plural(services.length, 'service'),
    plural(edges.length, 'edge'),
    plural(traces, 'trace'),
    plural(spans, 'span'),
  ]
  const shown = edges.slice(0, ROWS_MAX)
  const omitted = edges.length - shown.length
  return [
    `${paint('heading', 'observed system')}  ${paint('faint', counts.join(' · '))}`,
    ...section(
      'calls',
      shown.filter(({ kind }) => kind === 'call'),
      paint,
    ),
    ...section(
      'events',
      shown.filter(({ kind }) => kind === 'event'),
      paint,
    ),
    ...(omitted > 0
      ? ['', `  and ${omitted} more with less traffic; use --json to list all edges`]
      : []),
    '',
    `${paint('heading', 'depth')}  ${formatCount(depth.calls)}: ${formatList(depth.path, ' > ', 12)}`,
    ...skippedLine(
      paint,
      invalidSpans,
      `${plural(invalidSpans, 'span')} without a valid id or timestamps`,
    ),
    ...skippedLine(paint, dropped, `${plural(dropped, 'call')} on edges beyond the first 20,000`),
  ]
}

function skippedLine(paint: Paint, count: number, text: string): readonly string[] {
  return count === 0 ? [] : [paint('warning', `skipped: ${text}`)]
}

function section(
  name: string,
  edges: readonly ObservedTraceEdge[],
  paint: Paint,
): readonly string[] {
  if (edges.length === 0) return []
  const rows = edges.map(
    (each) => [each.source, formatArrow(each), each.target, formatStats(each)] as const,
  )
  const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  return [
    '',
    paint('heading', name),
    ...rows.map(([source, middle, target, stats], index) => {
      const cells = [source, middle, target].map((each, column) => each.padEnd(widths[column] ?? 0))
      const line = `  ${cells.join('  ')}  ${stats}`
      return edges[index]?.missingEnd === undefined ? line : paint('error', line)
    }),
  ]
}

function formatArrow({ kind, operation, missingEnd }: ObservedTraceEdge): string {
  const line = missingEnd !== undefined ? '..' : kind === 'call' ? '==' : '~~'
  return `${line}${operation}${line}>`
}

function formatStats({
  count,
  p50Ms,
  p99Ms,
  kind,
  failed,
  attemptsMean,
  missingEnd,
}: ObservedTraceEdge): string {
  return [
    `${kind === 'event' ? 'lag ' : ''}p50 ${formatDuration(p50Ms)}, p99 ${formatDuration(p99Ms)}`,
    ...(kind === 'call' ? [`${formatCount(attemptsMean)} attempts per call`] : []),
    ...(failed === 0 ? [] : [`${formatPercent(failed / count)} failed`]),
    `${count} observed`,
    ...(missingEnd === undefined ? [] : [`no spans from the ${missingEnd}`]),
  ].join(', ')
}
