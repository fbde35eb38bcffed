/**
 * While a snapshot such as that of `pg_dump` was open, each poll of the outbox read the index entries
 * of all earlier delayed, failed and redriven events.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { connectPostgres } from '../../../../packages/holdfast/src/adapters/postgres/pool.ts'
import { Parking } from '../../../../packages/holdfast/src/events/broker/parking.ts'
import { redrive } from '../../../../packages/holdfast/src/events/dead-letters/dead-letters.ts'
import {
  BacklogGauge,
  deleteAndFetch,
  deleteDelivered,
  fetchRetries,
  findDueFlows,
  findDuePartitions,
  flowOf,
  LowWatermarks,
  partitionsOf,
  recordFailures,
  selectNextDue,
  watermarksOf,
} from '../../../../packages/holdfast/src/execution/outbox/index.ts'
import { measureDatabase } from '../../../../packages/holdfast/src/host/metrics/measure-database.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { EDGE, recordingBroker, Relays } from '../../../support/event-relays.ts'
import {
  clear,
  createTestContext,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  orders,
  until,
} from '../../../support/event-world.ts'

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

/** Records a failure on all rows, or on one. Without a delay they become dead letters. */
async function fail(delayMs: number | undefined, id?: string): Promise<void> {
  const { rows } = await database.query<{ partition: number; seq: string; id: string }>(
    'select partition, seq::text, id from hf.outbox where id = coalesce($1, id)',
    [id ?? null],
  )
  await recordFailures(
    database,
    EDGE,
    rows.map(({ partition, seq, id: own }) => ({
      partition,
      seq,
      id: own,
      error: 'HF_X: no',
      attempts: 1,
      delayMs,
    })),
  )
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
  const options = { limit: 10, skips: [], delivered: [], watermarkOf: watermarksOf(database) }
  return (await deleteAndFetch(database, GROUP, options)).messages.map(({ id }) => id)
}

/** Returns the index entries and the rows of the outbox that have been read. */
async function countRead(): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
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
  const context = createTestContext({ system, service: producer }, { world, database })
  const polls = {
    poll: () => findDuePartitions(database, PARTITIONS, watermarkOf),
    fetch: fetchIds,
    flows: () => findDueFlows(database, EDGE, '', watermarkOf),
    retries: () =>
      fetchRetries(database, GROUP, flowOf({ event: 'orders.placed' }), 10, watermarkOf),
    probe: () => database.query(`select ${nextDue}`, params),
    backlog: () =>
      new BacklogGauge({ database, clock: world.clock }, system.eventEdges, orders).measure(
        database,
        watermarkOf,
      ),
    metrics: () => measureDatabase(database, system, producer, 10_000),
    parking: () => new Parking(context, { edge: EDGE, partition: 1 }, []).findBlockedKeys(['k']),
  }
  const read: Record<string, number> = {}
  for (const [name, poll] of Object.entries(polls)) {
    const before = await countRead()
    await poll()
    read[name] = (await countRead()) - before
  }
  return read
}

/** Fails and then deletes the events that are due, and returns how much each statement read. */
async function measureWrites(): Promise<Record<string, number>> {
  const options = { limit: 10, skips: [], delivered: [], watermarkOf: watermarksOf(database) }
  const { messages } = await deleteAndFetch(database, GROUP, options)
  const failures = messages.map(({ partition, seq, id }) => ({
    partition,
    seq,
    id,
    error: 'HF_X: no',
    attempts: 1,
    delayMs: 0,
  }))
  const start = await countRead()
  await recordFailures(database, EDGE, failures)
  const between = await countRead()
  await deleteDelivered(database, EDGE, messages)
  return { failure: between - start, deletion: (await countRead()) - between }
}

describe('the watermarks of the outbox', () => {
  beforeEach(() => clear(database))

  test('no poll reads the entries of events that were delayed, retried and redriven', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)

    await whileOpen('select 1', async () => {
      await database.query(INSERT, ['old', 1_000, true])
      await fail(0)
      await fail(undefined)
      await redrive(database, {}, { by: 'ada', reason: 'repaired' })
      await database.query('delete from hf.outbox')
      const unbounded = await measurePolls()
      await advance(watermarks, world)
      const whenEmpty = await measurePolls()
      // The statistics now say that the table is empty, which makes all plans look equally cheap.
      await database.query('analyze hf.outbox')
      await database.query(INSERT, ['new', 2, true])
      await fail(0, 'new1')
      const withWork = { ...(await measurePolls()), ...(await measureWrites()) }

      assert.ok(Math.min(...Object.values(unbounded)) >= 250, JSON.stringify(unbounded))
      assert.ok(Math.max(...Object.values(whenEmpty)) < 20, JSON.stringify(whenEmpty))
      assert.ok(Math.max(...Object.values(withWork)) < 20, JSON.stringify(withWork))
    })
  })

  test('an event that waits behind a dead letter does not hold the watermark back, and keeps its turn', async () => {
    const world = manualWorld()
    const watermarks = new LowWatermarks(database, world.clock)
    const write = (id: string): Promise<unknown> =>
      database.query(
        `insert into hf.outbox (edge, partition, id, key, payload) values ($1, 1, $2, 'k', '1')`,
        [EDGE, id],
      )
    await write('dead')
    await fail(undefined)
    await write('second')

    const read = await whileOpen('select 1', async () => {
      await database.query(INSERT, ['old', 1_000, false])
      await database.query(`delete from hf.outbox where key <> 'k'`)
      await advance(watermarks, world)
      return measurePolls()
    })
    await database.query(`delete from hf.outbox where id = 'dead'`)
    const due = await findDuePartitions(database, PARTITIONS, watermarks.lookup)
    await write('third')
    await advance(watermarks, world)

    assert.ok(Math.max(...Object.values(read)) < 20, JSON.stringify(read))
    assert.deepEqual(due, [{ edge: EDGE, partition: 1, hasFirstAttempts: true }])
    assert.deepEqual(await fetchIds(), ['second', 'third'])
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

    await emitSteps(context, 'noted', [{ key: '', n: 1 }], { at: new Date(0) })

    assert.equal((await fetchIds()).length, 1)
  })

  test('a failure of an old event blocks its key, also if the clock has stepped back', async () => {
    const world = manualWorld()
    await database.query(INSERT, ['k', 1, true])
    await advance(new LowWatermarks(database, world.clock), world)
    await database.query(INSERT, ['k', 1, false])
    await database.query(`update hf.outbox set id = 'next' where due_at is null`)

    await fail(-3_600_000, 'k1')

    assert.deepEqual(await fetchIds(), [])
    assert.equal((await findDueFlows(database, EDGE, '', watermarksOf(database))).due.length, 1)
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
