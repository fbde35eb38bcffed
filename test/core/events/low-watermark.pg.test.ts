/**
 * Tests the low watermark of a partition: no pending row is below it, even when a transaction
 * commits late.
 *
 * Transactions on a real PostgreSQL server hold sequence numbers while the watermark advances on a
 * manual clock. PGlite has one connection and therefore uses no watermarks.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Database } from '../../../src/core/db/database.ts'
import { LowWatermarks } from '../../../src/core/events/outbox/low-watermark.ts'
import { deleteAndFetch } from '../../../src/core/events/outbox/reader.ts'
import { pglite, postgres } from '../../support/databases.ts'
import { EDGE } from '../../support/event-relays.ts'
import {
  clear,
  eventDatabase,
  HELD_OPEN_TIMEOUT_MS,
  type ManualWorld,
  manualWorld,
} from '../../support/event-world.ts'

const database = await eventDatabase(await postgres.fresh('core'))
after(() => database.close())

const PARTITION = { edge: EDGE, partition: 0 }
const INSERT = `insert into hf.outbox (edge, partition, id, key, payload, headers)
  select '${EDGE}', 0, id, $2, '1', '{"event":"orders.placed"}' from unnest($1::text[]) as id`
const REMOVE = 'delete from hf.outbox where id = any($1::text[])'

/** Empties the outbox and creates its watermarks. */
async function setUp(
  target = database,
): Promise<{ world: ManualWorld; watermarks: LowWatermarks }> {
  await clear(database)
  const world = manualWorld()
  return { world, watermarks: new LowWatermarks(target, world.clock) }
}

/** Advances the watermark as far as it can go, and returns it. */
async function advanceFully(watermarks: LowWatermarks, world: ManualWorld): Promise<bigint> {
  for (let polls = 0; polls < 4; polls += 1) {
    world.advance(250)
    await watermarks.advance([PARTITION])
  }
  return BigInt(watermarks.get(PARTITION).ready)
}

/** Returns the IDs that the relay would fetch now. */
async function fetchIds(watermarks: LowWatermarks): Promise<string[]> {
  const { messages } = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: [0] },
    { limit: 10, delivered: [], watermarkOf: (partition) => watermarks.get(partition) },
  )
  return messages.map(({ id }) => id)
}

async function seqOf(id: string): Promise<bigint> {
  const { rows } = await database.query<{ seq: string }>(
    'select seq::text from hf.outbox where id = $1',
    [id],
  )
  return BigInt(rows[0]?.seq ?? -1)
}

test('the watermark passes delivered rows and stops at the first pending row', async () => {
  const { world, watermarks } = await setUp()
  await database.query(INSERT, [['a', 'b', 'c'], ''])
  const pendingSeq = await seqOf('b')
  await database.query(REMOVE, [['a', 'c']])

  const before = await advanceFully(watermarks, world)
  await database.query(REMOVE, [['b']])
  const afterwards = await advanceFully(watermarks, world)

  assert.equal(before, pendingSeq)
  assert.ok(afterwards > pendingSeq, `${afterwards} is above ${pendingSeq}`)
})

test('no-row-below-the-watermark: a row that takes its sequence number early and commits late is still fetched', async () => {
  const { world, watermarks } = await setUp()
  const [inserted, mayCommit] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  await database.query(INSERT, [['early'], ''])
  await advanceFully(watermarks, world)
  const late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
    await tx.query(INSERT, [['late'], ''])
    inserted.resolve()
    await mayCommit.promise
  })
  await inserted.promise
  await database.query(INSERT, [['behind'], ''])
  await database.query(REMOVE, [['early', 'behind']])

  await advanceFully(watermarks, world)
  mayCommit.resolve()
  await late

  assert.deepEqual(await fetchIds(watermarks), ['late'])
  assert.equal(await advanceFully(watermarks, world), await seqOf('late'))
})

test('watermark-reads-are-separate: the watermark waits for a writer that takes a sequence number between two of its queries', async () => {
  const [inserted, mayCommit] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let late: Promise<void> | undefined
  let polls = 0
  const intercepted: Database = {
    ...database,
    query: async (...statement) => {
      polls += 1
      if (polls === 2) {
        late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
          await tx.query(INSERT, [['late'], ''])
          inserted.resolve()
          await mayCommit.promise
        })
        await inserted.promise
        await database.query(INSERT, [['behind'], ''])
        await database.query(REMOVE, [['behind']])
      }
      return database.query(...statement)
    },
  }
  const { world, watermarks } = await setUp(intercepted)

  await advanceFully(watermarks, world)
  mayCommit.resolve()
  await late

  assert.deepEqual(await fetchIds(watermarks), ['late'])
})

test('no-row-below-the-watermark: concurrent writers that commit in any order leave no row below the watermark', async () => {
  const { world, watermarks } = await setUp()
  const end = new AbortController()
  const write = async (n: number): Promise<void> => {
    const ids = [`${n}.0`, `${n}.1`]
    await database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
      await tx.query(INSERT, [[`${n}.0`], ''])
      await tx.query('select pg_sleep($1)', [((n * 7) % 5) / 500])
      await tx.query(INSERT, [[`${n}.1`], ''])
    })
    assert.deepEqual(await readBelow(ids), [], 'no row was skipped')
    // Delete the rows, so that only open transactions hold the watermark back.
    await database.query(REMOVE, [ids])
  }
  // Returns committed rows below the watermark, which the relay would never fetch.
  const readBelow = async (ids: readonly string[]): Promise<string[]> => {
    const { rows } = await database.query<{ id: string }>(
      'select id from hf.outbox where id = any($1::text[]) and seq < $2',
      [ids, watermarks.get(PARTITION).ready],
    )
    return rows.map(({ id }) => id)
  }

  const writers = Array.from({ length: 12 }, async (_, writer) => {
    for (let n = 0; n < 12; n += 1) await write(writer * 100 + n)
  })
  const all = Promise.all(writers).finally(() => end.abort())
  while (!end.signal.aborted) {
    world.advance(250)
    await watermarks.advance([PARTITION])
  }
  await all

  assert.ok((await advanceFully(watermarks, world)) > 0n)
})

test('wrong-watermark-only-delays: the periodic full scan finds a row that was manually made pending below the watermark', async () => {
  const { world, watermarks } = await setUp()
  await database.query(INSERT, [['by hand', 'other'], ''])
  await database.query(`update hf.outbox set due_at = now() + interval '1 hour'`)
  await advanceFully(watermarks, world)
  await database.query(`update hf.outbox set due_at = null where id = 'by hand'`)
  await advanceFully(watermarks, world)
  assert.deepEqual(await fetchIds(watermarks), [])

  world.advance(60_000)
  await advanceFully(watermarks, world)

  assert.deepEqual(await fetchIds(watermarks), ['by hand'])
})

test('wrong-watermark-only-delays: the watermarks are reset when the sequence moves backward', async () => {
  const { world, watermarks } = await setUp()
  await database.query(`select setval('hf.seq', 5000)`)
  assert.ok((await advanceFully(watermarks, world)) >= 5_000n)

  await database.query(`select setval('hf.seq', 100)`)
  await database.query(INSERT, [['again'], ''])
  await advanceFully(watermarks, world)

  assert.deepEqual(await fetchIds(watermarks), ['again'])
})

test('a database with one connection receives no watermark queries', async () => {
  await using fresh = await pglite.fresh()
  const exclusiveDatabase = await eventDatabase(fresh)
  const world = manualWorld()
  let queries = 0
  const watermarks = new LowWatermarks(
    {
      ...exclusiveDatabase,
      query: async (...statement) => ((queries += 1), exclusiveDatabase.query(...statement)),
    },
    world.clock,
  )

  assert.equal(await advanceFully(watermarks, world), 0n)
  assert.equal(queries, 0)
})
