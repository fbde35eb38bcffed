/**
 * Carries leases and heartbeats across skipped time.
 *
 * A running process would have kept renewing them. If they lapsed instead, every skip would look
 * like a crash to the relay, which would then deliver the awaited events in crash-recovery mode.
 *
 * Invariants:
 *   skips-move-only-live-heartbeats: A timestamp is moved only if a process has advanced it since faults were last
 *     injected, and only by the skipped time. The lease of a holder that has crashed or stopped renewing therefore
 *     expires.
 */
import { CORE_HEARTBEATS, ALL_TABLES } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'

/** The timestamps that a running process advances every few seconds. */
const HEARTBEATS = [...CORE_HEARTBEATS, ...ALL_TABLES.flatMap(({ heartbeat }) => heartbeat ?? [])]

/**
 * Records the current heartbeats. Returns a function that moves those that have advanced since then
 * forward by `skippedUs`. Call both only while no transaction is open.
 */
export function watchHeartbeats(servers: Iterable<DatabaseServer>): (skippedUs: number) => void {
  const watched = [...servers].flatMap((server) =>
    HEARTBEATS.filter(({ table }) => server.hasTable(table)).map(({ table, key, column }) => {
      const [row] = server.peek(
        `select coalesce(jsonb_object_agg(${key}, ${column}), '{}')::text as before from ${table}`,
      )
      const update = `update ${table} set ${column} = ${column} + $2::float8 * interval '1 microsecond'
        where ${column} > ($1::text::jsonb ->> ${key})::timestamptz`
      return { server, update, before: row?.['before'] }
    }),
  )
  return (skippedUs) => {
    for (const { server, update, before } of watched) server.write(update, [before, skippedUs])
  }
}

/** Moves every heartbeat forward, for a run in which no process has stopped renewing its own. */
export function carryAllHeartbeats(servers: Iterable<DatabaseServer>, skippedUs: number): void {
  for (const server of servers)
    for (const { table, column } of HEARTBEATS.filter((each) => server.hasTable(each.table)))
      server.write(
        `update ${table} set ${column} = ${column} + $1::float8 * interval '1 microsecond'`,
        [skippedUs],
      )
}
