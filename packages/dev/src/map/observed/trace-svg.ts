/**
 * SVG renderer for a service map derived from traces.
 *
 * All operations from one service to another share an arrow, with the most frequent listed first.
 * If the system is too large, only the busiest edges are drawn and the header says how many were
 * omitted.
 */
import {
  type DiagramNode,
  declaredLine,
  groupWithFirst,
  fitsSizeLimits,
  name,
  observedLine,
  type Diagram,
  type DiagramEdge,
  truncateLines,
} from '../render/diagram.ts'
import { renderSvgPage } from '../render/svg-page.ts'
import { renderTraceText } from './trace-text.ts'
import type { ObservedTraceEdge, TraceMap } from './traces.ts'
import { formatCount, formatDuration, formatList, plural } from 'holdfast/internal'

/** Renders a trace map as an SVG document. */
export function renderTraceSvg(map: TraceMap): string {
  const all = mergeEdges(map.edges)
  const shown = fitDiagram(all, map)
  const omitted = all.length - shown.edges.length
  const incompleteCount = map.edges.filter(({ missingEnd }) => missingEnd !== undefined).length
  return renderSvgPage(shown, {
    title: 'Service map derived from traces',
    name: 'observed system',
    header: [
      plural(map.services.length, 'service'),
      `${plural(map.traces, 'trace')}, ${plural(map.spans, 'span')}`,
      'solid: synchronous call',
      'dotted: event',
      ...(incompleteCount > 0 ? ['red dashes: no spans from one end'] : []),
      ...(omitted > 0 ? [`${plural(omitted, 'edge')} with less traffic omitted`] : []),
    ],
    footer: [`depth ${formatCount(map.depth.calls)}: ${formatList(map.depth.path, ' > ', 8)}`],
    description: renderTraceText(map),
  })
}

/** Merges the edges from one service to another into one call edge and one event edge. */
function mergeEdges(traceEdges: readonly ObservedTraceEdge[]): readonly DiagramEdge[] {
  return groupWithFirst(traceEdges, ({ kind, source, target }) => `${kind} ${source}>${target}`)
    .map(([first, all]): DiagramEdge => {
      const { kind, source, target } = first
      const slowest = Math.max(...all.map(({ p99Ms }) => p99Ms))
      const count = all.reduce((sum, each) => sum + each.count, 0)
      const attempts = Math.max(...all.map(({ attemptsMean }) => attemptsMean))
      const isIncomplete = all.some(({ missingEnd }) => missingEnd !== undefined)
      return {
        kind,
        source,
        target,
        status: isIncomplete ? 'undeclared' : 'used',
        lines: [
          ...truncateLines(all, ({ operation }) => name(operation)),
          observedLine(`${kind === 'event' ? 'lag ' : ''}p99 ${formatDuration(slowest)}`),
          observedLine(
            attempts > 1
              ? `${count} observed, ${formatCount(attempts)} attempts`
              : `${count} observed`,
          ),
          ...(isIncomplete ? [{ text: 'no spans from one end', tone: 'status' } as const] : []),
        ],
      }
    })
    .filter(({ source, target }) => source !== target)
}

/**
 * Builds a diagram from as many edges as fit the size limits. The edges must be sorted with the
 * busiest first.
 */
function fitDiagram(edges: readonly DiagramEdge[], map: TraceMap): Diagram {
  let diagram = toDiagram(edges, map)
  for (let count = edges.length; count > 0 && !fitsSizeLimits(diagram);) {
    count = Math.floor(count * 0.9)
    diagram = toDiagram(edges.slice(0, count), map)
  }
  return diagram
}

function toDiagram(edges: readonly DiagramEdge[], { services }: TraceMap): Diagram {
  const reported = new Set(services)
  const connected = new Set(edges.flatMap(({ source, target }) => [source, target]))
  const nodes = [...connected].map((each): DiagramNode => {
    const isInstrumented = reported.has(each)
    return {
      name: each,
      kind: isInstrumented ? 'service' : 'unknown',
      lines: [declaredLine(isInstrumented ? 'reports traces' : 'reports no traces')],
    }
  })
  return { nodes, edges }
}
