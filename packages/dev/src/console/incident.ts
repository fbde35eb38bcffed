/**
 * Writes the draft of a post-mortem in Markdown. It contains only what was recorded, and leaves the
 * summary, the cause and the actions to its authors.
 */
import { escapeText, formatDuration, formatPercent, plural } from 'holdfast/internal'
import { describeObjective } from '../slo/index.ts'
import type { Span, TimelineEntry } from './api.ts'
import type { Sources } from './context.ts'
import { findGaps, formatTime, type Period } from './incident-gaps.ts'
import { measureOverdueEvents, objectivesOf } from './objectives.ts'
import { searchLogs } from './store/logs.ts'
import type { Storage } from './store/storage.ts'
import { MINUTE_MS, readTallies, sumTallies, toObserved } from './store/tallies.ts'
import { readSpans } from './store/traces.ts'
import { buildTimeline, copyAudit, isEdgeSeries } from './timeline.ts'

const ENTRIES_PER_KIND_MAX = 100
const EXAMPLES_MAX = 5
const EXAMPLE_SPANS_MAX = 12

/** Reads what the instances still hold, and returns the report. */
export async function writeIncidentReport(sources: Sources, period: Period): Promise<string> {
  const { system, storage, fleet } = sources
  await fleet.catchUp()
  await measureOverdueEvents(sources)
  const gaps = findGaps(sources, period, await copyAudit(sources, period.sinceMs))
  const all = buildTimeline(sources, period.sinceMs, period.untilMs)
  const omitted = new Set<TimelineEntry>()
  for (const [kind, entries] of Map.groupBy(all, (entry) => entry.kind)) {
    // The start and the end of an incident say the most.
    const middle = entries.slice(ENTRIES_PER_KIND_MAX / 2, -ENTRIES_PER_KIND_MAX / 2)
    for (const entry of middle) omitted.add(entry)
    if (middle.length > 0)
      gaps.push(
        `The timeline leaves out ${middle.length} entries of the kind '${kind}'. Choose a shorter period.`,
      )
  }
  const timeline = all.filter((entry) => !omitted.has(entry))
  const sections = [
    `# Incident report: ${escape(system.name)}`,
    `Draft for ${formatTime(period.sinceMs)} to ${formatTime(period.untilMs)}. All times are UTC, by the clock of the machine that recorded them.`,
    '## Summary',
    '_To be written: what happened, who was affected, and for how long._',
    '## Impact',
    ...describeImpact(sources, period),
    '## Timeline',
    table(['Time', 'Kind', 'What happened'], timeline.map(toRow), 'Nothing was recorded.'),
    '## Example traces',
    ...describeExamples(storage, timeline),
    '## Gaps in the data',
    gaps.map((gap) => `- ${escape(gap)}`).join('\n') ||
      'None are known for the instances that were read.',
    '## Root cause',
    '_To be written. The order of the timeline does not prove a cause._',
    '## Action items',
    '- [ ] _To be written._',
  ]
  return `${sections.join('\n\n')}\n`
}

function toRow({ atMs, kind, message, actor, traceId }: TimelineEntry): string[] {
  const by = actor === null ? '' : `${actor}: `
  return [formatTime(atMs), kind, `${by}${message}${traceId === null ? '' : ` Trace ${traceId}.`}`]
}

function describeImpact(sources: Sources, { sinceMs, untilMs }: Period): string[] {
  const { storage } = sources
  const observe = (series: string): ReturnType<typeof toObserved> => {
    const rows = readTallies(storage, MINUTE_MS, sinceMs, { series }).filter(
      ({ atMs }) => atMs <= untilMs,
    )
    return toObserved(sumTallies(rows.map(({ tally }) => tally)), untilMs - sinceMs)
  }
  const failing = readTallies(storage, MINUTE_MS, sinceMs, 'with errors').map(
    ({ series }) => series,
  )
  const edges = [...new Set(failing.filter(isEdgeSeries))].toSorted().flatMap((series) => {
    const {
      count = 0,
      errors = 0,
      unknown = 0,
      errorRatio = 0,
      p99Ms = null,
    } = observe(series) ?? {}
    const p99 = p99Ms === null ? '' : formatDuration(p99Ms)
    return errors === 0
      ? []
      : [[series, `${count}`, `${errors}`, formatPercent(1 - errorRatio), `${unknown}`, p99]]
  })
  const objectives = objectivesOf(sources).map((objective) => {
    const { count = 0, errors = 0, errorRatio = 0 } = observe(`slo ${objective.name}`) ?? {}
    const rate = count === 0 ? 'no data' : (errorRatio / (1 - objective.target)).toFixed(1)
    return [objective.name, describeObjective(objective), `${count}`, `${errors}`, rate]
  })
  return [
    'These numbers count all traffic in whole minutes, regardless of trace sampling.',
    table(
      ['Edge', 'Total', 'Failed', 'Succeeded', 'Unknown outcome', 'p99'],
      edges,
      'No failures were recorded.',
    ),
    table(
      ['Objective', 'Target', 'Total', 'Bad', 'Burn rate'],
      objectives,
      'No objectives are declared.',
    ),
  ]
}

/** Quotes the traces, because the console will delete them long before the report is obsolete. */
function describeExamples(storage: Storage, timeline: readonly TimelineEntry[]): string[] {
  const examples = [...new Set(timeline.flatMap(({ traceId }) => traceId ?? []))]
    .map((traceId) => ({ traceId, spans: readSpans(storage, traceId) }))
    .filter(({ spans }) => spans.length > 0)
    .slice(0, EXAMPLES_MAX)
  if (examples.length === 0) return ['No trace of a failure is stored. Traces may be sampled.']
  return examples.flatMap(({ traceId, spans }) => {
    const startMs = spans[0]?.startAtMs ?? 0
    const rows = spans
      .filter((span, index) => index === 0 || span.status === 'error')
      .slice(0, EXAMPLE_SPANS_MAX)
      .map((span) => toSpanRow(span, startMs))
    const logs = searchLogs(storage, { traceId, level: 'warn', limit: 5 }).items.toReversed()
    return [
      `### Trace ${escape(traceId)}`,
      `It started at ${formatTime(startMs)} and has ${plural(spans.length, 'span')}. The first one and the failed ones:`,
      table(['Start', 'Service', 'Span', 'Duration', 'Result'], rows, ''),
      ...logs.map(
        ({ level, service, message }) => `> ${escape(`${level} ${service}: ${message}`)}`,
      ),
    ]
  })
}

function toSpanRow(span: Span, startMs: number): string[] {
  const { startAtMs, service, name, durationMs, status, attributes } = span
  const result = String(attributes['error.type'] ?? status)
  return [
    `+${formatDuration(startAtMs - startMs)}`,
    service,
    name,
    formatDuration(durationMs),
    result,
  ]
}

function table(head: readonly string[], rows: readonly string[][], empty: string): string {
  if (rows.length === 0) return empty
  return [head, head.map(() => '---'), ...rows]
    .map((row) => `| ${row.map(escape).join(' | ')} |`)
    .join('\n')
}

/** Text from a system's users must not become HTML, a link, an image or another table cell. */
function escape(text: string): string {
  return escapeText(text).replaceAll(/[\\`*[\]<|&~]|(?<![a-z\d])_|_(?![a-z\d])|:(?=\/\/)/gi, '\\$&')
}
