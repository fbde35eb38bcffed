/**
 * Stores what each poll of an instance returns, and remembers how far each instance has been read.
 *
 * Invariants:
 *   record-is-stored-once: A record is stored once, even if several consoles share the file or a console restarts: the
 *     cursors commit together with the records, and records before them are skipped.
 *   overwritten-records-are-counted: Every record that was overwritten before it was read is counted as a loss.
 */
import type { Batches, Cursors, InstanceIdentity, PollResult } from 'holdfast/internal'
import { addEvent, pruneEntries } from './entries.ts'
import { addLogs } from './logs.ts'
import type { Storage } from './storage.ts'
import { addSlices, pruneTallies } from './tallies.ts'
import { addSpans } from './traces.ts'

/** One run of one process. Apart from losses, everything until `lastSeenAtMs` has been read. */
export interface StoredInstance extends Omit<InstanceIdentity, 'system'> {
  readonly url: string
  readonly lastSeenAtMs: number
  readonly isStopped: boolean
  readonly cursors: Cursors
}

/** Records that an instance overwrote between two times. */
export interface Loss {
  readonly instanceId: string
  readonly buffer: keyof Batches
  readonly records: number
  readonly fromAtMs: number
  readonly toAtMs: number
}

const INSTANCES_MAX = 5_000
const LOSSES_MAX = 10_000

/** Returns the name of an instance in messages. The end of its ID is the random part. */
export function instanceName(id: string): string {
  return `instance ${id.slice(-6)}`
}

/** Stores the result of a poll. */
export function addPoll(storage: Storage, url: string, result: PollResult): void {
  const { instance, nowMs, isStopped, batches } = result
  storage.transaction(() => {
    const [stored] = selectInstances(storage, 'id = ?', instance.id)
    const cursors: Partial<Record<keyof Batches, number>> = {}
    const take = <Name extends keyof Batches>(name: Name): Batches[Name]['items'][number][] => {
      const { items, next } = batches[name]
      const cursor = stored?.cursors[name] ?? 0
      const lost = next - items.length - cursor
      cursors[name] = Math.max(cursor, next)
      if (lost > 0) {
        const period = [stored?.lastSeenAtMs ?? instance.startedAtMs, timeOf(items[0]) ?? nowMs]
        const values = [instance.id, name, lost, Math.min(...period), Math.max(...period)]
        storage.run('insert into loss values (null, ?, ?, ?, ?, ?)', ...values)
      }
      return items.slice(Math.max(0, -lost))
    }
    addSpans(storage, take('spans'))
    addLogs(storage, take('logs'))
    addSlices(storage, take('counts'))
    for (const event of [...take('changes'), ...take('failures')])
      addEvent(storage, event, instanceName(instance.id))
    storage.run(
      'insert or replace into instance values (?, ?, ?, ?, ?, ?, ?, ?)',
      instance.id,
      url,
      instance.release,
      instance.services.join(' '),
      instance.startedAtMs,
      Math.max(nowMs, stored?.lastSeenAtMs ?? 0),
      Number(isStopped || stored?.isStopped === true),
      JSON.stringify(cursors),
    )
  })
}

function timeOf(record: Batches[keyof Batches]['items'][number] | undefined): number | undefined {
  if (record === undefined) return undefined
  if ('atMs' in record) return record.atMs
  return 'timeMs' in record ? record.timeMs : record.startMs
}

/** Applies the limits that are not applied on every write. */
export function prune(storage: Storage, nowMs: number): void {
  storage.transaction(() => {
    pruneTallies(storage, nowMs)
    pruneEntries(storage)
    storage.keepLatest('loss', LOSSES_MAX)
    const oldest = 'select id from instance order by last_seen_at desc limit -1 offset ?'
    storage.run(`delete from instance where id in (${oldest})`, INSTANCES_MAX)
  })
}

/** Returns all stored instances, in the order in which they started. */
export function listInstances(storage: Storage): StoredInstance[] {
  return selectInstances(storage, 'true order by started_at')
}

/** Returns the instance that last responded at a URL. */
export function lastInstanceAt(storage: Storage, url: string): StoredInstance | undefined {
  return selectInstances(storage, 'url = ? order by last_seen_at desc limit 1', url)[0]
}

/** Returns one instance by its ID. */
export function findInstance(storage: Storage, id: string): StoredInstance | undefined {
  return selectInstances(storage, 'id = ?', id)[0]
}

function selectInstances(storage: Storage, where: string, ...values: string[]): StoredInstance[] {
  type Row = Omit<StoredInstance, 'services' | 'cursors' | 'isStopped'> &
    Record<'services' | 'cursors', string> & { readonly isStopped: number }
  const rows = storage.all<Row>(
    `select id, url, release, services, started_at as startedAtMs, last_seen_at as lastSeenAtMs,
       is_stopped as isStopped, cursors from instance where ${where}`,
    ...values,
  )
  return rows.map((row) => ({
    ...row,
    services: row.services.split(' '),
    cursors: JSON.parse(row.cursors),
    isStopped: row.isStopped === 1,
  }))
}

/** Returns the losses that overlap a period, summed by instance and buffer. */
export function listLosses(storage: Storage, sinceMs: number, untilMs: number): Loss[] {
  return storage.all<Loss>(
    `select instance_id as instanceId, buffer, sum(records) as records, min(from_at) as fromAtMs, max(to_at) as toAtMs
     from loss where to_at >= ? and from_at <= ? group by 1, 2 order by 4`,
    sinceMs,
    untilMs,
  )
}
