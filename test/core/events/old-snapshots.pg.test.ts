/**
 * While a snapshot such as that of `pg_dump` is open, the watermarks keep the polls of the outbox from reading the
 * index entries of deleted events. They hide no event that is due.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { BacklogGauge } from '../../../src/core/events/outbox/backlog.ts'
import {
  deleteAndFetch,
  deleteDelivered,
  findDueEdges,
} from '../../../src/core/events/outbox/reader.ts'
import { LowWatermarks, watermarksOf } from '../../../src/core/events/outbox/low-watermark.ts'
import { partitionsOf } from '../../../src/core/events/outbox/partition.ts'
import { moveToQueue } from '../../../src/core/events/outbox/waiting.ts'
import { selectNextDue } from '../../../src/core/events/outbox/next-due.ts'
import { measureDatabase } from '../../../src/core/metrics/measure-database.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { DEAD, EDGE, queueOutbox, recordingBroker, Relays } from '../../support/event-relays.ts'
import {
  clear,
  createTestContext,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  orders,
  until,
} from '../../support/event-world.ts'
import { flushStatistics } from '../../support/statistics.ts'
import { workOf } from '../../../src/services/context/service-work.ts'

const url = await freshPostgresUrl()
// One connection, because a backend keeps its read statistics private until it flushes them.
const database = await eventDatabase(connectPostgres({ url, poolSize: 1 }))
const others = connectPostgres({ url, poolSize: 1 })
after(() => Promise.all([database.close(), others.close()]))

const PARTITIONS = partitionsOf(EDGE)
const GROUP = { edge: EDGE, partitions: [0, 1, 2, 3] }
const { system, orders: producer } = eventSystem()

const INSERT = `insert into hf.outbox (edge, partition, id, key, payload, headers, due_at)
  select '${EDGE}', n % 4, $1 || n, $1 || n, '1', '{"event":"orders.placed"}',
    case when $3 then clock_timestamp() end from generate_series(1, $2::int) as n`

/** Runs `work` while another connection has a transaction open that has run `text`. */
async function whileOpen<T>(text: string, work: () => Promise<T>): Promise<T> {
  const connection = await others.acquire(10_000)
  try {
    await connection.script(`begin isolation level repeatable read; ${text}`)
    return await work()
  } finally {
    await connection.script('commit')
    connection.release({ broken: false })
  }
}

async function advance(
  watermarks: LowWatermarks,
  world: ReturnType<typeof manualWorld>,
): Promise<void> {
  for (let times = 0; times < 2; times += 1) {
    world.advance(250)
    await watermarks.advance(PARTITIONS)
  }
}

async function fetchIds(): Promise<string[]> {
  const options = { limit: 10, delivered: [], watermarkOf: watermarksOf(database) }
  return (await deleteAndFetch(database, GROUP, options)).messages.map(({ id }) => id)
}

/** Returns the index entries and the rows of the outbox that have been read. */
async function countRead(): Promise<number> {
  await flushStatistics(database)
  const { rows } = await database.query<{ n: number }>(
    `select ((select sum(idx_tup_read) from pg_stat_user_indexes where relname = 'outbox') + seq_tup_read)::int as n
     from pg_stat_user_tables where relname = 'outbox'`,
  )
  return rows[0]?.n ?? Number.NaN
}

/** Runs each statement that polls the outbox, and returns how much it read. */
async function measurePolls(): Promise<Record<string, number>> {
  const world = manualWorld()
  const watermarkOf = watermarksOf(database)
  const params: unknown[] = []
  const nextDue = selectNextDue(PARTITIONS, watermarkOf, (value) => `$${params.push(value)}`)
  const polls = {
    poll: () => findDueEdges(database, PARTITIONS, watermarkOf),
    fetch: fetchIds,
    probe: () => database.query(`select ${nextDue}`, params),
    backlog: () =>
      new BacklogGauge({ database, clock: world.clock }, system.eventEdges, orders).measure(
        database,
        watermarkOf,
      ),
    metrics: () => measureDatabase(database, workOf(system, producer), 10_000),
  }
  const read: Record<string, number> = {}
  for (const [name, poll] of Object.entries(polls)) {
    const before = await countRead()
    await poll()
    read[name] = (await countRead()) - before
  }
  return read
}

/** Moves one due event to the queue and deletes the others, and returns how much each statement read. */
async function measureWrites(): Promise<Record<string, number>> {
  const options = { limit: 10, delivered: [], watermarkOf: watermarksOf(database) }
  const { messages } = await deleteAndFetch(database, GROUP, options)
  const start = await countRead()
  await moveToQueue(database, EDGE, messages.slice(0, 1), [])
  const between = await countRead()
  await deleteDelivered(database, EDGE, messages.slice(1))
  return { move: between - start, deletion: (await countRead()) - between }
}

describe('the watermarks of the outbox', () => {
  beforeEach(() => clear(database))

  test('no poll reads the entries of events that were delayed', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)

    await whileOpen('select 1', async () => {
      await database.query(INSERT, ['old', 1_000, true])
      await database.query('delete from hf.outbox')
      const unbounded = await measurePolls()
      await advance(watermarks, world)
      const whenEmpty = await measurePolls()
      // The statistics now say that the table is empty, which makes all plans look equally cheap.
      await database.query('analyze hf.outbox')
      await database.query(INSERT, ['new', 2, true])
      const withWork = { ...(await measurePolls()), ...(await measureWrites()) }

      assert.ok(Math.min(...Object.values(unbounded)) >= 250, JSON.stringify(unbounded))
      assert.ok(Math.max(...Object.values(whenEmpty)) < 20, JSON.stringify(whenEmpty))
      assert.ok(Math.max(...Object.values(withWork)) < 20, JSON.stringify(withWork))
    })
  })

  test('an event that waits behind a dead letter does not hold the watermark back', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)
    const write = (id: string): Promise<unknown> =>
      database.query(
        `insert into hf.outbox (edge, partition, id, key, payload) values ($1, 1, $2, 'k', '1')`,
        [EDGE, id],
      )
    await write('dead')
    await write('second')
    await queueOutbox(database, DEAD)

    const read = await whileOpen('select 1', async () => {
      await database.query(INSERT, ['old', 1_000, false])
      await database.query(`delete from hf.outbox`)
      await advance(watermarks, world)
      return measurePolls()
    })

    assert.ok(Math.max(...Object.values(read)) < 20, JSON.stringify(read))
  })

  test('a relay that delivers nothing itself also advances its watermarks', async () => {
    const world = manualWorld()
    const relays = new Relays(database)
    await database.query(INSERT, ['old', 10, true])
    await database.query('delete from hf.outbox')

    relays.start(recordingBroker(), world)

    await until(world, () => watermarksOf(database)({ edge: EDGE, partition: 0 }).ready !== '0')
    await relays.stop()
  })

  test('a delayed event that commits after its due time is fetched', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)
    await advance(watermarks, world)
    const insert = `insert into hf.outbox (edge, partition, id, payload, due_at) values ('${EDGE}', 0, 'late', '1', clock_timestamp())`

    await whileOpen(insert, () => advance(watermarks, world))

    assert.deepEqual(await fetchIds(), ['late'])
  })

  test('an event that is emitted for a time in the past is fetched', async () => {
    const world = manualWorld()
    await advance(new LowWatermarks(database, world.clock), world)
    const context = createTestContext({ system, service: producer }, { world, database })

    await emitSteps(context, 'noted', [{ key: '', n: 1 }], { delay: new Date(0) })

    assert.equal((await fetchIds()).length, 1)
  })

  test('a delayed event that a clock step put below the watermark is found within a minute', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)
    await advance(watermarks, world)
    await database.query(INSERT, ['early', 1, true])
    await database.query(`update hf.outbox set due_at = due_at - interval '1 hour'`)

    world.advance(60_000)
    await advance(watermarks, world)

    assert.deepEqual(await fetchIds(), ['early1'])
  })
})
