/**
 * Renders a Markdown table that compares declared and observed behavior, for use in a README. It
 * has one row per call edge, one per service that consumes events, and one per undeclared edge.
 */
import {
  formatCompletionRate,
  formatCallPolicy,
  describeDeliveries,
} from '../packages/dev/src/map/render/edge-label.ts'
import { findUndeclaredEdges } from '../packages/dev/src/map/observed/undeclared-edges.ts'
import type { EventEdge } from '../packages/dev/src/map/graph.ts'
import type { Observation, ObservedEvents } from '../packages/dev/src/map/observed/aggregate.ts'
import { groupWithFirst } from '../packages/dev/src/map/render/diagram.ts'
import type { SystemMap } from '../packages/dev/src/map/system-map.ts'
import { formatCount, formatDuration } from 'holdfast/internal'

/**
 * Renders the declared and observed behavior of each edge as a Markdown table with aligned columns.
 */
export function observedTable({ graph, calls, observation }: SystemMap): string {
  const callRows = calls.map((each) => {
    const { name, source, target, operation } = each.edge
    const arrow = `\`${source} ==${operation}==> ${target}\``
    return [arrow, formatCallPolicy(each), describeObservedCall(observation, name)]
  })
  const eventRows = groupWithFirst(graph.events, ({ target }) => target).map(
    ([{ target }, all]) => {
      const names = [...new Set(all.map(({ event }) => event))].join(', ')
      const observed = all.flatMap(({ name }) => observation?.events.get(name) ?? [])
      return [
        `\`~~${names}~~> ${target}\``,
        `at least once, ${describeOrdering(all)}`,
        describeObservedEvents(observed),
      ]
    },
  )
  const undeclaredRows = findUndeclaredEdges(graph, observation).map(
    ({ source, target, operation, count }) => {
      return [
        `\`${source} ..${operation ?? ''}..> ${target}\``,
        '**undeclared**',
        `${count} observed`,
      ]
    },
  )
  return formatTable([
    ['edge', 'declared', 'observed'],
    ...callRows,
    ...eventRows,
    ...undeclaredRows,
  ])
}

function describeOrdering(edges: readonly EventEdge[]): string {
  const keys = new Set(edges.map(({ orderedBy }) => orderedBy ?? 'nothing'))
  return keys.has('nothing') ? 'not all ordered' : `ordered by ${[...keys].join(', ')}`
}

function describeObservedCall(observation: Observation | undefined, name: string): string {
  const [observed, served = 0] = [observation?.calls.get(name), observation?.served.get(name)]
  if (observed === undefined) return served === 0 ? 'not observed' : `${served} served`
  const { worstMs, attemptsMean } = observed
  return `max ${formatDuration(worstMs)}; ${formatCount(attemptsMean)} attempts; ${formatCompletionRate(observed)}`
}

function describeObservedEvents(observed: readonly ObservedEvents[]): string {
  if (observed.length === 0) return 'not observed'
  const worstMs = Math.max(...observed.map((each) => each.worstMs))
  const lag = observed.some(({ count }) => count > 0) ? [`max lag ${formatDuration(worstMs)}`] : []
  return [...lag, ...describeDeliveries(observed)].join('; ')
}

function formatTable(rows: readonly (readonly string[])[]): string {
  const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`
  const [head = [], ...body] = rows
  return [line(head), line(widths.map((width) => '-'.repeat(width))), ...body.map(line)].join('\n')
}
