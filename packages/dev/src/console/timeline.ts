/**
 * Builds the timeline of a period from the stored entries, instances and counts.
 */
import { AUDIT_ENTRIES_MAX, type AuditEntry, plural } from 'holdfast/internal'
import type { Gathered, TimelineEntry } from './api.ts'
import type { Sources } from './context.ts'
import { replayAlerts } from './objectives.ts'
import { addEntry, readEntries, toEntry } from './store/entries.ts'
import { instanceName, listInstances } from './store/instances.ts'
import type { Storage } from './store/storage.ts'
import { MINUTE_MS, readTallies, sumTallies, type TallyRow, toObserved } from './store/tallies.ts'
import { findFailedTraceId } from './store/traces.ts'

/** Failures on one edge form one entry until this long passes without any. */
const QUIET_MS = 2 * MINUTE_MS

/** Returns the entries between two times, oldest first. */
export function buildTimeline(sources: Sources, sinceMs: number, untilMs: number): TimelineEntry[] {
  const { storage } = sources
  return [
    ...instanceEntries(storage),
    ...failureEntries(storage, sinceMs, untilMs),
    ...readEntries(storage, sinceMs, untilMs),
    ...replayAlerts(sources, sinceMs, untilMs),
  ]
    .filter(({ atMs }) => atMs >= sinceMs && atMs <= untilMs)
    .toSorted((one, other) => one.atMs - other.atMs)
}

/** A start is a deploy if the previous start of one of its services had another release. */
function instanceEntries(storage: Storage): TimelineEntry[] {
  const releases = new Map<string, string | null>()
  return listInstances(storage).flatMap((instance) => {
    const { release, services, startedAtMs, lastSeenAtMs } = instance
    const name = `${instanceName(instance.id)} (${services.join(', ')})`
    const previous = services.map((each) => releases.get(each)).find((each) => each !== release)
    const isDeploy = release !== null && services.some((each) => releases.get(each) !== release)
    for (const each of services) releases.set(each, release)
    const message = isDeploy
      ? `Release ${release} started on ${name}${previous ? `, replacing ${previous}` : ''}.`
      : `A process started: ${name}${release === null ? '' : `, with release ${release}`}.`
    const start = { atMs: startedAtMs, kind: isDeploy ? 'deploy' : 'instance', message } as const
    const stop = {
      atMs: lastSeenAtMs,
      kind: 'instance',
      message: `A process shut down: ${name}.`,
    } as const
    return [start, ...(instance.isStopped ? [stop] : [])].map((each) =>
      toEntry({ ...each, severity: 'info' }),
    )
  })
}

/** Returns true for the series of an edge, and false for those of a service or an objective. */
export function isEdgeSeries(series: string): boolean {
  return series.includes('>')
}

function failureEntries(storage: Storage, sinceMs: number, untilMs: number): TimelineEntry[] {
  const rows = readTallies(storage, MINUTE_MS, sinceMs, 'with errors').filter(
    ({ series, atMs }) => isEdgeSeries(series) && atMs <= untilMs,
  )
  const describe = (
    burst: readonly TallyRow[],
    kind: 'errors' | 'dead-letter',
  ): TimelineEntry[] => {
    const [first, last] = [burst[0], burst.at(-1)]
    if (first === undefined || last === undefined) return []
    const { series } = first
    const endMs = last.atMs + MINUTE_MS
    const sum = sumTallies(burst.map(({ tally }) => tally))
    const period = `within ${plural((endMs - first.atMs) / MINUTE_MS, 'minute')}`
    const codes = (toObserved(sum, 0)?.codes ?? [])
      .slice(0, 3)
      .map(({ code, count }) => `${code}: ${count}`)
    const message =
      kind === 'errors'
        ? `${plural(sum['errors'] ?? 0, 'failure')} on ${series} ${period} (${codes.join(', ')}).`
        : `${plural(sum['dead'] ?? 0, 'dead letter')} on ${series} ${period}.`
    const atMs = Math.max(
      sinceMs,
      first.tally[kind === 'errors' ? 'first:errors' : 'first:dead'] ?? first.atMs,
    )
    const traceId = findFailedTraceId(storage, series, first.atMs - MINUTE_MS, endMs)
    const [source = ''] = series.split('>')
    const service = source === 'public' ? null : source
    return [toEntry({ atMs, kind, severity: 'error', service, message, traceId })]
  }
  return [...Map.groupBy(rows, ({ series }) => series).values()].flatMap((all) => [
    ...toBursts(all).flatMap((burst) => describe(burst, 'errors')),
    ...toBursts(all.filter(({ tally }) => 'dead' in tally)).flatMap((burst) =>
      describe(burst, 'dead-letter'),
    ),
  ])
}

function toBursts(rows: readonly TallyRow[]): TallyRow[][] {
  const bursts: TallyRow[][] = []
  for (const row of rows) {
    const burst = bursts.at(-1)
    if (row.atMs - (burst?.at(-1)?.atMs ?? -Infinity) <= QUIET_MS) burst?.push(row)
    else bursts.push([row])
  }
  return bursts
}

/**
 * Copies the audit logs of the services, which include the changes made on the command line. Returns
 * the services whose log could not be read completely.
 */
export async function copyAudit(
  { system, fleet, storage }: Sources,
  sinceMs: number,
): Promise<Gathered['unavailable']> {
  const { items, unavailable } = await fleet.gather(system.services, async (service) => {
    const entries = await fleet.read(service, 'audit.list', { sinceMs: Math.max(0, sinceMs) })
    storage.transaction(() => {
      for (const entry of entries) {
        const { atMs, actor, kind, subject, action } = entry
        const key = JSON.stringify([service, atMs, kind, subject, action, actor])
        const message = describeChange(entry)
        addEntry(
          storage,
          { atMs, kind: 'operator', severity: 'info', service, message, actor },
          key,
        )
      }
    })
    const error = `Only the latest ${AUDIT_ENTRIES_MAX} changes were read.`
    return entries.length < AUDIT_ENTRIES_MAX ? [] : [{ service, error }]
  })
  return [...unavailable, ...items]
}

function describeChange({ kind, subject, action, count, reason }: AuditEntry): string {
  const what = kind === 'dead-letter' ? `${plural(count, 'dead letter')} on` : `the ${kind}`
  return `Requested '${action}' for ${what} ${subject}${reason === '' ? '.' : `: ${reason}`}`
}
