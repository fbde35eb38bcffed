/**
 * Helpers for measuring how fast an outbox drains. Events are inserted directly with SQL, so the
 * measurement covers only the relay and the consumer.
 */
import type { Database } from '../../src/core/db/database.ts'
import { nodeClock, nodeTimers } from '../../src/core/base/world/node.ts'
import { sleep } from '../../src/core/base/world/wait.ts'

/** The number of rows per insert statement. */
const CHUNK = 100_000

/** A run that takes longer than this is assumed to be stuck. */
const WAIT_MS_MAX = 900_000

/** Inserts events without an ordering key into all partitions of the outbox. */
export async function fill(source: Database, events: number): Promise<void> {
  for (let from = 0; from < events; from += CHUNK) {
    await source.query(FILL, [Math.min(CHUNK, events - from)], { timeoutMs: 60_000 })
  }
}

/** Returns the number of events in the outbox and on the work queue. */
export async function countUndelivered(source: Database): Promise<number> {
  const { rows } = await source.query<{ n: number }>(
    'select ((select count(*) from hf.outbox) + (select count(*) from hf.waiting_event))::int as n',
    [],
    { timeoutMs: 60_000 },
  )
  return rows[0]?.n ?? 0
}

/** Waits until `isDone` returns true, and returns the elapsed time in milliseconds. */
export async function timeUntil(isDone: () => boolean): Promise<number> {
  const startedMs = nodeClock.monotonicMs()
  while (!isDone()) {
    const waitedMs = nodeClock.monotonicMs() - startedMs
    if (waitedMs > WAIT_MS_MAX) throw new Error(`timed out after ${Math.round(waitedMs)} ms`)
    await sleep(nodeTimers, 5)
  }
  return nodeClock.monotonicMs() - startedMs
}

const FILL = `
  insert into hf.outbox (edge, partition, id, payload, headers)
  select 'writers>readers', n % 4, id, jsonb_build_object('id', id, 'key', ''), jsonb_build_object(
    'event', 'writers.loose', 'time', to_char(now(), 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
    'traceparent', '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01')
  from (select n, gen_random_uuid()::text as id from generate_series(1, $1::int) as n) as each`
