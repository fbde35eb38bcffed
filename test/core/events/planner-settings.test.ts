/**
 * Tests the relay's query plans when the outbox statistics are stale or missing. The queries must
 * not scan the whole backlog, because a longer backlog would then drain more slowly.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, event } from '../../../packages/holdfast/src/model/index.ts'
import type { Database } from '../../../packages/holdfast/src/db/index.ts'
import { nodeClock } from '../../../packages/holdfast/src/base/world/index.ts'
import { connectPostgres } from '../../../packages/holdfast/src/adapters/postgres/pool.ts'
import { BacklogGauge } from '../../../packages/holdfast/src/execution/outbox/backlog.ts'
import { LowWatermarks } from '../../../packages/holdfast/src/execution/outbox/low-watermark.ts'
import {
  findDuePartitions,
  deleteAndFetch,
  type FailureUpdate,
  recordFailures,
  type OutboxRow,
} from '../../../packages/holdfast/src/execution/outbox/reader.ts'
import {
  fetchRetries,
  findDueFlows,
} from '../../../packages/holdfast/src/execution/outbox/retries.ts'
import {
  NO_WATERMARK,
  type WatermarkLookup,
} from '../../../packages/holdfast/src/execution/outbox/scan-bounds.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { EDGE } from '../../support/event-relays.ts'
import { eventDatabase, eventSystem, orders } from '../../support/event-world.ts'

const ROWS = 20_000

/** The maximum number of rows that the backlog gauge counts for an edge. */
const COUNTED_MAX = 1_000

const bounded = contract('orders', {
  placed: event({ payload: orders.placed.payload, backlog: { maxEvents: COUNTED_MAX } }),
})

const FILL = `
  insert into hf.outbox (edge, partition, id, payload, due_at)
  select $1, n % 4, n::text, '1', $2 from generate_series(1, ${ROWS}) as n`

test('I1: no relay query scans a backlog that the planner does not expect', async () => {
  // Use one connection, because a backend keeps its read statistics private until it flushes them.
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  await database.query('alter table hf.outbox set (autovacuum_enabled = off)')
  // At the time of ANALYZE, every row has a due time, as failed events do.
  await database.query(FILL, [EDGE, 'infinity'])
  await database.query('analyze hf.outbox')
  await database.query('delete from hf.outbox')
  await database.query(FILL, [EDGE, null])
  const partitionNumbers = [0, 1, 2, 3]
  const partitions = partitionNumbers.map((partition) => ({ edge: EDGE, partition }))
  const watermarks = new LowWatermarks(database, nodeClock)
  const { eventEdges } = eventSystem().system
  const gauge = new BacklogGauge({ database, clock: nodeClock }, eventEdges, bounded)
  const before = await rowsRead(database)

  await findDuePartitions(database, partitions)
  await deleteAndFetch(database, { edge: EDGE, partitions: partitionNumbers }, FETCH_OPTIONS)
  await watermarks.advance(partitions)
  const between = await rowsRead(database)
  await gauge.measure(database)
  const after = await rowsRead(database)
  await database.close()

  assert.ok(between - before < 100, `${between - before} rows were read`)
  // A full backlog is also counted by account, up to twice its limit.
  assert.ok(after - between < 3 * COUNTED_MAX + 100, `${after - between} rows were read`)
})

test('I1: a fetch does not read the failed rows of other keys and flows', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  const group = { edge: EDGE, partitions: [0, 1, 2, 3] }
  const insert = `insert into hf.outbox (edge, partition, id, key, payload, headers, last_error, due_at)
    select $1, n % 4, $2 || n, $2 || n, '1', jsonb_build_object('event', 'orders.placed', 'account', $2::text),
      $3::text, case when $3::text is not null then now() end from generate_series(1, $4::int) as n`
  await database.query('alter table hf.outbox set (autovacuum_enabled = off)')
  await database.query(insert, [EDGE, 'early', null, 100])
  await database.query('analyze hf.outbox')
  await database.query('delete from hf.outbox')
  await database.query(insert, [EDGE, 'evil', 'no', ROWS])
  const options = { ...FETCH_OPTIONS, watermarkOf: await watermarkAboveAll(database) }
  await database.query(insert, [EDGE, 'acme', 'no', 1])
  await database.query(insert, [EDGE, 'new', null, 1])
  const before = await rowsRead(database)

  const { messages } = await deleteAndFetch(database, group, options)
  const { due } = await findDueFlows(database, EDGE, '')
  const retries = await Promise.all(due.map((flow) => fetchRetries(database, group, flow, 2)))
  const after = await rowsRead(database)
  await database.close()

  assert.deepEqual([messages.length, ...retries.map(({ length }) => length)], [1, 1, 4])
  assert.ok(after - before < 100, `${after - before} rows were read`)
})

test('I1: delayed events are not read before they are due', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  await database.query(FILL, [EDGE, '2099-01-01'])
  const watermarkOf = await watermarkAboveAll(database)
  await database.query(
    'insert into hf.outbox (edge, partition, id, payload) values ($1, 1, $2, $3)',
    [EDGE, 'now', '1'],
  )
  const partitionNumbers = [0, 1, 2, 3]
  const partitions = partitionNumbers.map((partition) => ({ edge: EDGE, partition }))
  const before = await rowsRead(database)

  const due = await findDuePartitions(database, partitions, watermarkOf)
  const read = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: partitionNumbers },
    { ...FETCH_OPTIONS, watermarkOf },
  )
  const after = await rowsRead(database)
  // After a failure, the reader uses its slower query, which must not read the delayed events
  // either.
  await recordFailures(database, EDGE, [failureOf(read.messages)])
  const again = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: partitionNumbers },
    { ...FETCH_OPTIONS, watermarkOf },
  )
  const afterFailure = await rowsRead(database)
  await database.close()

  assert.deepEqual([due.length, read.messages.length, again.messages.length], [1, 1, 0])
  assert.ok(after - before < 100, `${after - before} rows were read`)
  assert.ok(afterFailure - after < 100, `${afterFailure - after} rows were read after a failure`)
})

test('I1: when many events are due at once, a fetch reads little more than it returns', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  await database.query(FILL, [EDGE, '2020-01-01'])
  const options = { ...FETCH_OPTIONS, watermarkOf: await watermarkAboveAll(database) }
  const before = await rowsRead(database)

  const { messages } = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: [0, 1, 2, 3] },
    options,
  )
  const after = await rowsRead(database)
  await database.close()

  assert.equal(messages.length, 4 * FETCH_OPTIONS.limit)
  assert.ok(after - before < 200, `${after - before} rows were read`)
})

test('I1: a fetch does not read large payloads that it does not return', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  // The payloads are incompressible, so each is stored in the TOAST table, in blocks of 8 kB.
  await database.query(
    `insert into hf.outbox (edge, partition, id, payload, headers)
     select $1, 0, n::text, to_jsonb(large), jsonb_build_object('bytes', length(large) + 2)
     from generate_series(1, 200) as n, lateral (
       select string_agg(md5(n || '/' || i), '') as large from generate_series(1, 3200) as i) as made`,
    [EDGE],
    { timeoutMs: 60_000 },
  )
  const before = await blocksRead(database)

  const { messages } = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: [0] },
    { ...FETCH_OPTIONS, limit: 500 },
  )
  const after = await blocksRead(database)
  await database.close()

  assert.ok(
    messages.length > 10 && messages.length < 30,
    `${messages.length} messages were returned`,
  )
  // Each payload takes 13 blocks, plus a few index blocks.
  assert.ok(after - before < 40 * messages.length, `${after - before} blocks were read`)
})

const FETCH_OPTIONS = { limit: 10, skips: [], delivered: [] }

/**
 * Returns a low watermark above all current rows. Real watermarks also pass rows that have a due
 * time.
 */
async function watermarkAboveAll(database: Database): Promise<WatermarkLookup> {
  const { rows } = await database.query<{ seq: string }>(
    'select max(seq)::text as seq from hf.outbox',
  )
  return () => ({ ...NO_WATERMARK, ready: rows[0]?.seq ?? '' })
}

function failureOf([message]: readonly OutboxRow[]): FailureUpdate {
  assert.ok(message)
  return { ...message, error: 'no', attempts: 1, delayMs: 60_000 }
}

/** Returns the number of outbox rows that the single connection has read. */
async function rowsRead(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (seq_tup_read + idx_tup_fetch)::int as n from pg_stat_user_tables
     where schemaname = 'hf' and relname = 'outbox'`,
  )
  return rows[0]?.n ?? 0
}

/** Returns the number of TOAST blocks that the single connection has read. */
async function blocksRead(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (toast_blks_hit + toast_blks_read)::int as n from pg_statio_user_tables
     where schemaname = 'hf' and relname = 'outbox'`,
  )
  return rows[0]?.n ?? 0
}
