/**
 * Tests the relay's query plans when the outbox statistics are stale or missing. The queries must
 * not scan the whole backlog, because a longer backlog would then drain more slowly.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { nodeClock } from '../../../src/core/base/world/node.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { BacklogGauge } from '../../../src/core/events/outbox/backlog.ts'
import { LowWatermarks } from '../../../src/core/events/outbox/low-watermark.ts'
import { deleteAndFetch, findDueEdges } from '../../../src/core/events/outbox/reader.ts'
import {
  enqueueReceived,
  findWaiting,
  moveToQueue,
  settle,
  takeAlong,
} from '../../../src/core/events/outbox/waiting.ts'
import { NO_WATERMARK, type WatermarkLookup } from '../../../src/core/events/outbox/scan-bounds.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { claimEvent, DEAD, EDGE, storedEvent } from '../../support/event-relays.ts'
import { eventDatabase, eventSystem, orders } from '../../support/event-world.ts'
import { byLevel } from '../../support/level.ts'
import { flushStatistics } from '../../support/statistics.ts'

const ROWS = byLevel({ push: 6_000, full: 20_000 })

/** The maximum number of rows that the backlog gauge counts for an edge. */
const COUNTED_MAX = 1_000

const bounded = contract('orders', {
  placed: event({ payload: orders.placed.payload, backlog: { maxEvents: COUNTED_MAX } }),
})

const FILL = `
  insert into hf.outbox (edge, partition, id, payload, due_at)
  select $1, n % 4, n::text, '1', $2 from generate_series(1, ${ROWS}) as n`

test('relay-reads-ignore-backlog-size: no relay query scans a backlog that the planner does not expect', async () => {
  // Use one connection, because a backend keeps its read statistics private until it flushes them.
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = await eventDatabase(connections)
  await database.query('alter table hf.outbox set (autovacuum_enabled = off)')
  // At the time of ANALYZE, every row has a due time, as delayed events do.
  await database.query(FILL, [EDGE, '2099-01-01'])
  await database.query('analyze hf.outbox')
  await database.query('delete from hf.outbox')
  await database.query(FILL, [EDGE, null])
  const partitionNumbers = [0, 1, 2, 3]
  const partitions = partitionNumbers.map((partition) => ({ edge: EDGE, partition }))
  const watermarks = new LowWatermarks(database, nodeClock)
  const { eventEdges } = eventSystem().system
  const gauge = new BacklogGauge({ database, clock: nodeClock }, eventEdges, bounded)
  const before = await rowsRead(database)

  await findDueEdges(database, partitions)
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

/** A quarter each are ready, dead letters, blocked behind `hot`, and without a key. The inbox is large too. */
const FILL_QUEUE = `
  with consumed as (insert into hf.inbox (kind, id) select hf.inbox_kind('event'), gen_random_uuid() from generate_series(1, ${ROWS}))
  insert into hf.waiting_event (name, tenant, id, event_id, key, ordering_key, status, wake_at, payload, headers)
  select $1, '', hf.inbox_id($1, 'w' || n), 'w' || n, 'orders.placed', (array['k' || n, 'k' || n, 'hot', ''])[n % 4 + 1],
    (array['ready', 'parked', 'blocked', 'ready'])[n % 4 + 1], case when n % 4 in (0, 3) then clock_timestamp() end, '1', '{}'
  from generate_series(1, ${ROWS}) as n`

/** Takes a few events through each statement of the work queue, and returns how much each has read. */
async function measureQueue(
  database: Database,
  addBacklog: () => Promise<unknown>,
): Promise<Record<string, number>> {
  const read: Record<string, number> = {}
  const measure = async <T>(name: string, run: () => Promise<T>): Promise<T> => {
    const before = await rowsRead(database)
    const result = await run()
    read[name] = (await rowsRead(database)) - before
    return result
  }
  await enqueueReceived(
    database,
    EDGE,
    [storedEvent('first', 'hot'), storedEvent('next', 'hot')],
    [],
  )
  await database.query(
    `insert into hf.outbox (edge, partition, id, key, payload) select $1, 0, key, key, '1' from unnest(array['new', 'hot', '']) as key`,
    [EDGE],
  )
  await addBacklog()
  const received = ['other', 'hot', ''].map((key) => storedEvent(`received ${key}`, key))
  const item = await claimEvent(database, 'first')
  const release = { ...DEAD, status: 'failed' } as const

  const { messages } = await measure('fetch', () =>
    deleteAndFetch(database, { edge: EDGE, partitions: [0] }, FETCH_OPTIONS),
  )
  const tried = messages.slice(0, 1).map((each) => ({ event: each, release }))
  await measure('moveToQueue', () => moveToQueue(database, EDGE, messages, tried))
  await measure('findWaiting', () => findWaiting(database, EDGE, received))
  await measure('enqueueReceived', () => enqueueReceived(database, EDGE, received, []))
  const [next, ...others] = await measure('takeAlong', () =>
    takeAlong(database, item, { events: 10, bytes: 1_000 }),
  )
  assert.ok(next)
  await measure('settle', () =>
    settle(
      database,
      item,
      [item.event, next],
      others.slice(0, 1).map((each) => ({ event: each, release })),
    ),
  )
  return read
}

for (const [plans, whenEmpty, whenFull] of [
  ['were cached on new tables', 'select', 'select'],
  ['were cached on tables that are known to be empty', 'vacuum analyze', 'select'],
  ['have current statistics', 'select', 'analyze'],
] as const) {
  test(`relay-reads-ignore-backlog-size: no statement scans the waiting events if the plans ${plans}`, async () => {
    const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
    const database = await eventDatabase(connections)
    const slow = { timeoutMs: 60_000 }
    for (const table of ['outbox', 'waiting_event', 'inbox'])
      await database.query(`alter table hf.${table} set (autovacuum_enabled = off)`)
    const connection = await connections.acquire(10_000)
    await connection.script(whenEmpty)
    connection.release({ broken: false })
    await measureQueue(database, async () => {})
    // Unlike TRUNCATE, this keeps the cached plans.
    await database.query('delete from hf.waiting_event')

    const read = await measureQueue(database, async () => {
      await database.query(FILL, [EDGE, null], slow)
      await database.query(FILL_QUEUE, [EDGE], slow)
      await database.query(whenFull, [], slow)
    })
    await database.close()

    assert.ok(
      Object.values(read).every((rows) => rows > 0 && rows < 100),
      JSON.stringify(read),
    )
  })
}

test('relay-reads-ignore-backlog-size: delayed events are not read before they are due', async () => {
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

  const due = await findDueEdges(database, partitions, watermarkOf)
  const read = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: partitionNumbers },
    { ...FETCH_OPTIONS, watermarkOf },
  )
  const after = await rowsRead(database)
  await database.close()

  assert.deepEqual([due.size, read.messages.length], [1, 1])
  assert.ok(after - before < 100, `${after - before} rows were read`)
})

test('relay-reads-ignore-backlog-size: when many events are due at once, a fetch reads little more than it returns', async () => {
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

test('relay-reads-ignore-backlog-size: a fetch does not read large payloads that it does not return', async () => {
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

const FETCH_OPTIONS = { limit: 10, delivered: [] }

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

/** Returns the number of rows that the single connection has read in Holdfast's tables. */
async function rowsRead(database: Database): Promise<number> {
  await flushStatistics(database)
  const { rows } = await database.query<{ n: number }>(
    `select sum(seq_tup_read + idx_tup_fetch)::int as n from pg_stat_user_tables where schemaname = 'hf'`,
  )
  return rows[0]?.n ?? 0
}

/** Returns the number of TOAST blocks that the single connection has read. */
async function blocksRead(database: Database): Promise<number> {
  await flushStatistics(database)
  const { rows } = await database.query<{ n: number }>(
    `select (toast_blks_hit + toast_blks_read)::int as n from pg_statio_user_tables
     where schemaname = 'hf' and relname = 'outbox'`,
  )
  return rows[0]?.n ?? 0
}
