/**
 * Combines the snapshots of a service's shards into one snapshot of the service.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { addQueueCounts } from '../../core/queue/measure.ts'
import { combineProjectionStatuses } from '../event-sourcing/projections/combine-statuses.ts'
import type {
  DatabaseSnapshot,
  DatabasesSnapshot,
  ShardSnapshot,
} from '../../services/metrics/snapshot.ts'

/** The totals have no `database` unless every shard was measured, because they would be too low. */
export function combineShardSnapshots(
  parts: readonly (Pick<ShardSnapshot, 'name' | 'load'> & {
    readonly snapshot: DatabasesSnapshot
  })[],
): DatabasesSnapshot {
  const all = parts.map(({ snapshot }) => snapshot)
  assert(all[0] !== undefined, 'a sharded service has a shard')
  const { service, phase, overrides } = all[0]
  const pools = all.flatMap(({ pool }) => pool ?? [])
  const databases = all.flatMap(({ database }) => database ?? [])
  const pool = {
    used: sum(pools, ({ used }) => used),
    max: sum(pools, ({ max }) => max),
    waiting: sum(pools, ({ waiting }) => waiting),
  }
  return {
    service,
    phase,
    ...(overrides && { overrides }),
    ...(pools.length === 0 ? {} : { pool }),
    heldLeases: all.flatMap(({ heldLeases }) => heldLeases),
    ...(databases.length < all.length ? {} : { database: combineDatabases(databases) }),
    shards: parts.map(({ name, load, snapshot }) => ({
      name,
      load,
      ...(snapshot.pool === undefined ? {} : { pool: snapshot.pool }),
      ...(snapshot.database === undefined ? {} : { database: snapshot.database }),
    })),
  }
}

/** Every shard reports the same declared edges, in the same order. */
function combineDatabases(all: readonly DatabaseSnapshot[]): DatabaseSnapshot {
  const projections = combineProjectionStatuses(all.map((each) => each.projections ?? []))
  const queues = Map.groupBy(
    all.flatMap((each) => each.jobs ?? []),
    ({ job }) => job,
  )
  const jobs = [...queues.values()].map((parts) =>
    Object.assign({}, parts.reduce(addQueueCounts), {
      recentFailures: sum(parts, (each) => each.recentFailures),
      failingSchedules: sum(parts, (each) => each.failingSchedules),
    }),
  )
  const orphans = Map.groupBy(
    all.flatMap((each) => each.orphaned ?? []),
    ({ name }) => name,
  )
  const orphaned = [...orphans].map(([name, parts]) => ({
    name,
    count: sum(parts, ({ count }) => count),
  }))
  const streams = all[0]?.streams?.map(({ stream }, index) => ({
    stream,
    streams: sum(all, (each) => each.streams?.[index]?.streams),
    events: sum(all, (each) => each.streams?.[index]?.events),
    longest: Math.max(...all.map((each) => each.streams?.[index]?.longest ?? 0)),
  }))
  return {
    // Reconciliations run on the first shard.
    ...all[0],
    ...(jobs.length === 0 ? {} : { jobs }),
    ...(orphaned.length === 0 ? {} : { orphaned }),
    ...(projections.length === 0 ? {} : { projections }),
    ...(streams === undefined ? {} : { streams }),
    outbox: (all[0]?.outbox ?? []).map(({ edge, event, overdue }, index) => {
      const rows = all.flatMap(({ outbox }) => outbox[index] ?? [])
      const events = sum(rows, (each) => each.overdue?.events)
      return {
        edge,
        event,
        pending: sum(rows, ({ pending }) => pending),
        lagMs: Math.max(...rows.map(({ lagMs }) => lagMs)),
        deadLetters: sum(rows, ({ deadLetters }) => deadLetters),
        ...(overdue === undefined ? {} : { overdue: { ...overdue, events } }),
      }
    }),
    leases: all.flatMap(({ leases }) => leases),
  }
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number | undefined): number {
  return items.reduce((total, each) => total + (valueOf(each) ?? 0), 0)
}
