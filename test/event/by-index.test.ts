/**
 * A backlog that the server does not know of, because it was analyzed before, or never. What the relay asks then must
 * not read all of it, or the longer a backlog is, the more slowly it is worked off.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, event } from '../../packages/holdfast/src/model/index.ts'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock } from '../../packages/holdfast/src/world/index.ts'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { Gauge } from '../../packages/holdfast/src/outbox/backlog.ts'
import { LowWater } from '../../packages/holdfast/src/outbox/low-watermark.ts'
import {
  duePartitions,
  exchange,
  type Failure,
  postpone,
  type Queued,
} from '../../packages/holdfast/src/outbox/reader.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { EDGE } from '../support/event-relays.ts'
import { eventDatabase, eventSystem, orders } from '../support/event-world.ts'

const ROWS = 20_000

/** What is counted at most of an edge. */
const COUNTED_MAX = 1_000

const bounded = contract('orders', {
  placed: event({ payload: orders.placed.payload, backlog: { events: COUNTED_MAX } }),
})

const FILL = `
  insert into hf.outbox (edge, part, id, body, due_at)
  select $1, n % 4, n::text, '1', $2 from generate_series(1, ${ROWS}) as n`

test('I1: no look of the relay reads a backlog that the server does not expect', async () => {
  // One session, which alone knows how much it has read until it is asked.
  const connections = connectPostgres({ url: await freshPostgresUrl(), sessionsMax: 1 })
  const database = await eventDatabase(connections)
  await database.query('alter table hf.outbox set (autovacuum_enabled = off)')
  // When it was analyzed, all that stood there had failed and waited for a date.
  await database.query(FILL, [EDGE, 'infinity'])
  await database.query('analyze hf.outbox')
  await database.query('delete from hf.outbox')
  await database.query(FILL, [EDGE, null])
  const parts = [0, 1, 2, 3]
  const partitions = parts.map((part) => ({ edge: EDGE, part }))
  const lowWater = new LowWater(database, nodeClock)
  const { eventEdges } = eventSystem().system
  const gauge = new Gauge({ database, clock: nodeClock }, eventEdges, bounded)
  const before = await rowsRead(database)

  await duePartitions(database, partitions)
  await exchange(database, { edge: EDGE, parts }, READING)
  await lowWater.rise(partitions)
  const between = await rowsRead(database)
  await gauge.read(database)
  const after = await rowsRead(database)
  await database.close()

  assert.ok(between - before < 100, `${between - before} rows were read`)
  assert.ok(after - between < COUNTED_MAX + 100, `${after - between} rows were read`)
})

test('I1: what waits for later costs nothing until its time has come', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), sessionsMax: 1 })
  const database = await eventDatabase(connections)
  await database.query(FILL, [EDGE, '2099-01-01'])
  const markOf = await aboveAll(database)
  await database.query('insert into hf.outbox (edge, part, id, body) values ($1, 1, $2, $3)', [
    EDGE,
    'now',
    '1',
  ])
  const parts = [0, 1, 2, 3]
  const partitions = parts.map((part) => ({ edge: EDGE, part }))
  const before = await rowsRead(database)

  const due = await duePartitions(database, partitions, markOf)
  const read = await exchange(database, { edge: EDGE, parts }, { ...READING, markOf })
  const after = await rowsRead(database)
  // Once something has failed, the long way is taken, and must not read them either.
  await postpone(database, EDGE, [failureOf(read.messages)])
  const again = await exchange(database, { edge: EDGE, parts }, { ...READING, markOf })
  const atLast = await rowsRead(database)
  await database.close()

  assert.deepEqual([due.length, read.messages.length, again.messages.length], [1, 1, 0])
  assert.ok(after - before < 100, `${after - before} rows were read`)
  assert.ok(atLast - after < 100, `${atLast - after} rows were read behind a failure`)
})

test('I1: of what is due at one moment, no more is read than is given', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), sessionsMax: 1 })
  const database = await eventDatabase(connections)
  await database.query(FILL, [EDGE, '2020-01-01'])
  const reading = { ...READING, markOf: await aboveAll(database) }
  const before = await rowsRead(database)

  const { messages } = await exchange(database, { edge: EDGE, parts: [0, 1, 2, 3] }, reading)
  const after = await rowsRead(database)
  await database.close()

  assert.equal(messages.length, 4 * READING.limit)
  assert.ok(after - before < 200, `${after - before} rows were read`)
})

test('I1: large payloads that are not given are not measured', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), sessionsMax: 1 })
  const database = await eventDatabase(connections)
  // Incompressible, so that each is kept apart from its row, in blocks of 8 kB.
  await database.query(
    `insert into hf.outbox (edge, part, id, body, head)
     select $1, 0, n::text, to_jsonb(large), jsonb_build_object('bytes', length(large) + 2)
     from generate_series(1, 200) as n, lateral (
       select string_agg(md5(n || '/' || i), '') as large from generate_series(1, 3200) as i) as made`,
    [EDGE],
  )
  const before = await blocksRead(database)

  const { messages } = await exchange(
    database,
    { edge: EDGE, parts: [0] },
    { ...READING, limit: 500 },
  )
  const after = await blocksRead(database)
  await database.close()

  assert.ok(messages.length > 10 && messages.length < 30, `${messages.length} were given`)
  // Each has 13 blocks, and some of an index.
  assert.ok(after - before < 40 * messages.length, `${after - before} blocks were read`)
})

const READING = { limit: 10, skips: [], delivered: [] }

/** The low-water marks rise above what has a date. */
async function aboveAll(database: Database): Promise<() => string> {
  const { rows } = await database.query<{ seq: string }>(
    'select max(seq)::text as seq from hf.outbox',
  )
  return () => rows[0]?.seq ?? ''
}

function failureOf([message]: readonly Queued[]): Failure {
  assert.ok(message)
  return { ...message, error: 'no', attempts: 1, delayMs: 60_000 }
}

/** Rows of the outbox that its one session has read. */
async function rowsRead(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (seq_tup_read + idx_tup_fetch)::int as n from pg_stat_user_tables
     where schemaname = 'hf' and relname = 'outbox'`,
  )
  return rows[0]?.n ?? 0
}

/** Blocks of large values that its one session has read. */
async function blocksRead(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (toast_blks_hit + toast_blks_read)::int as n from pg_statio_user_tables
     where schemaname = 'hf' and relname = 'outbox'`,
  )
  return rows[0]?.n ?? 0
}
