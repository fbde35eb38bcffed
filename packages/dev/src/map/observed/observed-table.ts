/**
 * Declared and observed side by side, as a Markdown table for a README: a row for each call, and one
 * for all events that a service hears. The text of the map has every arrow on a line of its own.
 */
import { answeredText, callPolicyText, deliveryTexts } from '../render/edge-label.ts'
import { ghostsIn } from './undeclared-edges.ts'
import type { EventArrow } from '../graph.ts'
import type { Observation, SeenEvents } from './aggregate.ts'
import { grouped } from '../render/diagram.ts'
import type { SystemMap } from '../system-map.ts'
import { countText, durationText } from 'holdfast/internal'

/** What arrows promise, and what was seen of them. Columns are padded to one width. */
export function observedTable({ graph, calls, observation }: SystemMap): string {
  const called = calls.map((each) => {
    const { name, source, target, operation } = each.arrow
    const arrow = `\`${source} ==${operation}==> ${target}\``
    return [arrow, callPolicyText(each), callSeen(observation, name)]
  })
  const told = grouped(graph.events, ({ target }) => target).map(([{ target }, all]) => {
    const names = [...new Set(all.map(({ event }) => event))].join(', ')
    const seen = all.flatMap(({ name }) => observation?.events.get(name) ?? [])
    return [`\`~~${names}~~> ${target}\``, `at least once, ${orderOf(all)}`, eventsSeen(seen)]
  })
  const ghosts = ghostsIn(graph, observation).map(({ source, target, operation, count }) => {
    return [`\`${source} ..${operation ?? ''}..> ${target}\``, '**nowhere**', `${count} taken`]
  })
  return markdown([['arrow', 'declared', 'observed'], ...called, ...told, ...ghosts])
}

function orderOf(arrows: readonly EventArrow[]): string {
  const keys = new Set(arrows.map(({ orderedBy }) => orderedBy ?? 'nothing'))
  return keys.has('nothing') ? 'not all in order' : `in order per ${[...keys].join(', ')}`
}

function callSeen(observation: Observation | undefined, name: string): string {
  const [seen, served = 0] = [observation?.calls.get(name), observation?.asked.get(name)]
  if (seen === undefined) return served === 0 ? 'not seen' : `${served} served`
  const { worstMs, attemptsMean } = seen
  return `worst ${durationText(worstMs)}; ${countText(attemptsMean)} attempts; ${answeredText(seen)}`
}

function eventsSeen(seen: readonly SeenEvents[]): string {
  if (seen.length === 0) return 'not seen'
  const worstMs = Math.max(...seen.map((each) => each.worstMs))
  const lag = seen.some(({ count }) => count > 0) ? [`worst lag ${durationText(worstMs)}`] : []
  return [...lag, ...deliveryTexts(seen)].join('; ')
}

function markdown(rows: readonly (readonly string[])[]): string {
  const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`
  const [head = [], ...body] = rows
  return [line(head), line(widths.map((width) => '-'.repeat(width))), ...body.map(line)].join('\n')
}
