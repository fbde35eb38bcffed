/**
 * Stores the entries of the timeline that cannot be derived from counts, and the calls with an
 * unknown outcome.
 */
import type { TimedEvent, Page, Paging } from 'holdfast/internal'
import type { TimelineEntry, UnknownOutcome } from '../api.ts'
import { Filter, type Optional, PAGE_SIZE, parseCursor, toPage } from './filter.ts'
import type { Storage } from './storage.ts'
import { floorTo, MINUTE_MS } from './tallies.ts'

/** The limit applies to each kind, so that other entries never displace the operators' changes. */
export const ENTRIES_PER_KIND_MAX = 5_000

const UNKNOWN_OUTCOMES_MAX = 10_000

/** An entry whose nullable fields can be left out. */
export type NewEntry = Pick<TimelineEntry, 'atMs' | 'kind' | 'severity' | 'message'> &
  Partial<TimelineEntry>

/** Fills in the fields that were left out. */
export function toEntry(entry: NewEntry): TimelineEntry {
  return { service: null, actor: null, traceId: null, ...entry }
}

/** Stores an entry. One with the same `key` as an earlier entry only updates its message. */
export function addEntry(storage: Storage, entry: NewEntry, key: string | null = null): void {
  const { atMs, kind, severity, service, message, actor, traceId } = toEntry(entry)
  const values = [key, atMs, kind, severity, service, message.slice(0, 2_000), actor, traceId]
  storage.run(
    'insert into entry values (null, ?, ?, ?, ?, ?, ?, ?, ?) on conflict do update set message = excluded.message',
    ...values,
  )
}

/** Stores what an instance has reported. `instance` is its name in messages. */
export function addEvent(storage: Storage, event: TimedEvent, instance: string): void {
  const { atMs, service } = event
  if (event.type === 'call.completed') {
    const { edge, code = null, attempts, durationMs, traceId } = event
    const values = [atMs, service, edge, code, attempts, durationMs, traceId]
    storage.run('insert into unknown_outcome values (null, ?, ?, ?, ?, ?, ?, ?)', ...values)
  } else if (event.type === 'breaker') {
    const isClosed = event.to === 'closed'
    const message = `The circuit breaker of ${event.edge} ${isClosed ? 'closed' : 'opened'} on ${instance}.`
    addEntry(storage, {
      atMs,
      kind: 'breaker',
      severity: isClosed ? 'info' : 'error',
      service,
      message,
    })
  } else if (event.type === 'lease') {
    const name = event.name.replace(/^leader:/, '')
    const message = `The lease of the leader ${service}.${name} was ${event.change} by ${instance}.`
    const severity = event.change === 'lost' ? 'warning' : 'info'
    addEntry(storage, { atMs, kind: 'leader', severity, service, message })
  } else if (event.type === 'workflow' || event.type === 'job') {
    const { change, detail = 'no reason was given', traceId = null } = event
    const message = `${describeFailure(event)}: ${detail}`
    const name = event.type === 'job' ? event.job : event.workflow
    // An outage can affect thousands of runs. One example per minute is enough.
    const key = `${change} ${service} ${name} ${floorTo(atMs, MINUTE_MS)}`
    if (storage.number('select 1 from entry where key = ?', key) === undefined)
      addEntry(
        storage,
        { atMs, kind: event.type, severity: 'error', service, message, traceId },
        key,
      )
  }
}

function describeFailure(
  event: Extract<TimedEvent, { readonly type: 'job' | 'workflow' }>,
): string {
  const { id, change } = event
  if (event.type === 'job')
    return `The job ${id} of ${event.job} ${change === 'parked' ? 'is parked' : 'failed'}`
  const problem = change === 'parked' ? 'is parked' : `had an error in the step ${event.step}`
  return `The run ${id} of ${event.workflow} ${problem}`
}

/** Returns the stored entries between two times, oldest first. */
export function readEntries(storage: Storage, sinceMs: number, untilMs: number): TimelineEntry[] {
  return storage.all<TimelineEntry>(
    `select at as atMs, kind, severity, service, message, actor, trace_id as traceId
     from entry where at between ? and ? order by at, id`,
    sinceMs,
    untilMs,
  )
}

/** Returns the time of the latest change of a leader, such as `ledger.reconcile`. */
export function lastLeaderChangeAtMs(storage: Storage, leader: string): number | null {
  const sql = `select at from entry where kind = 'leader' and instr(message, ?) order by at desc limit 1`
  return storage.number(sql, ` leader ${leader} was `) ?? null
}

/** Returns the kinds of entries whose oldest ones may have been deleted, and the oldest that is left. */
export function findFullKinds(storage: Storage): { kind: string; oldestAtMs: number }[] {
  const sql = 'select kind, min(at) as oldestAtMs from entry group by kind having count(*) >= ?'
  return storage.all(sql, ENTRIES_PER_KIND_MAX)
}

/** Deletes the oldest entries and unknown outcomes if there are too many. */
export function pruneEntries(storage: Storage): void {
  storage.keepLatest('unknown_outcome', UNKNOWN_OUTCOMES_MAX)
  for (const { kind } of findFullKinds(storage)) {
    const oldest = 'select id from entry where kind = ? order by at desc limit -1 offset ?'
    storage.run(`delete from entry where id in (${oldest})`, kind, ENTRIES_PER_KIND_MAX)
  }
}

/** Returns the number of stored calls with an unknown outcome since a time. */
export function countUnknownOutcomes(storage: Storage, sinceMs: number): number {
  return storage.number('select count(*) from unknown_outcome where at >= ?', sinceMs) ?? 0
}

/** Returns the calls with an unknown outcome, newest first. */
export function listUnknownOutcomes(
  storage: Storage,
  { cursor, limit = PAGE_SIZE }: Optional<Paging>,
  adviceFor: (edge: string) => string,
): Page<UnknownOutcome> {
  const filter = new Filter().and('(at, id) < (?, cast(? as int))', ...parseCursor(cursor))
  const rows = storage.all<Omit<UnknownOutcome, 'advice' | 'hasTrace'> & { hasTrace: number }>(
    `select id, at as atMs, service, edge, code, attempts, duration as durationMs, trace_id as traceId,
       exists (select 1 from trace where trace.trace_id = unknown_outcome.trace_id) as hasTrace
     from unknown_outcome where ${filter.sql} order by at desc, id desc limit ?`,
    ...filter.values,
    limit + 1,
  )
  const calls = rows.map((row) => ({
    ...row,
    hasTrace: row.hasTrace === 1,
    advice: adviceFor(row.edge),
  }))
  return toPage(calls, limit, ({ atMs, id }) => [atMs, id])
}
