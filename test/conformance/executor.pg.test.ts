/**
 * Conformance suite for the SQL libraries whose caller-managed transactions Holdfast accepts.
 * Covers the invariants of `src/core/db/sql-clients/executor.ts` and
 * `src/core/transaction/external-transaction.ts`.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import postgres from 'postgres'
import { cancelKey, runOnce } from '../../src/core/transaction/external-transaction.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { type BacklogOptions, event } from '../../src/core/model/event.ts'
import { contract } from '../../src/calls/model/contract.ts'
import { service } from '../../src/services/model/service.ts'
import { sql } from '../../src/core/model/executor.ts'
import { system } from '../../src/services/model/system.ts'
import { subscribe } from '../../src/core/model/subscription.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventSystem, manualWorld, orders, outboxIn } from '../support/event-world.ts'
import { openSqlLibraries } from '../support/sql-libraries.ts'
import { toExecutor } from '../../src/core/db/sql-clients/executor.ts'

const url = await freshPostgresUrl()
const holdfast = openDatabase(connectPostgres({ url }), {
  clock: nodeClock,
  timers: nodeTimers,
  random: nodeRandom,
})
await migrate(holdfast, [])
after(() => holdfast.close())

const outbox = outboxIn(eventSystem().system, manualWorld())

/**
 * Creates an orders outbox with a backlog limit, and the world whose clock schedules its backlog
 * measurements.
 */
function createBoundedOutbox(backlog: BacklogOptions) {
  const db = sql({ migrations: new URL('file:///nowhere/') })
  const { payload } = orders.placed
  const boundedContract = contract('orders', { placed: event({ payload, backlog }) })
  const mail = service(contract('mail', {}), db, {
    handlers: {},
    subscriptions: [subscribe(boundedContract.placed, () => {})],
  })
  const shop = system('shop', { services: [service(boundedContract, db, { handlers: {} }), mail] })
  const world = manualWorld()
  return { world, outbox: outboxIn(shop, world) }
}

const done = async (): Promise<string> => 'done'

const isFull = (error: unknown): boolean => isHoldfastError(error, 'HF_OUTBOX_FULL')

for (const library of await openSqlLibraries(url)) {
  const rows = (text: string): Promise<unknown[]> =>
    library.transaction(async (tx) => (await tx.query(text)).rows)
  const emitted = (): Promise<unknown[]> =>
    rows('select edge, key, payload as body from hf.outbox order by edge, seq')

  describe(`external transaction: ${library.name}`, () => {
    after(() => library.close())
    beforeEach(async () => {
      await library.transaction((tx) => tx.query('truncate hf.outbox, hf.inbox'))
    })

    test('events-commit-with-the-caller: an emitted event is in the outbox after the caller commits', async () => {
      const step = { key: 'it\'s "k" é 🙂 $1', n: 1.5 }

      await library.transaction((tx) => outbox(tx, 'placed', step))

      assert.deepEqual(await emitted(), [
        { edge: 'orders>inventory', key: step.key, body: step },
        { edge: 'orders>mail', key: step.key, body: step },
      ])
    })

    test('events-commit-with-the-caller: an emitted event is discarded if the caller rolls back, fully or to a savepoint', async () => {
      const rolledBack = library.transaction(async (tx) => {
        await outbox(tx, 'placed', { key: 'a', n: 1 })
        throw new RangeError('no')
      })
      await assert.rejects(rolledBack, RangeError)
      await library.transaction(async (tx) => {
        await tx.query('savepoint mine')
        await outbox(tx, 'noted', { key: '', n: 2 })
        await tx.query('rollback to savepoint mine')
        await outbox(tx, 'noted', { key: '', n: 3 }, { delay: '1h' })
      })

      assert.deepEqual(await emitted(), [
        { edge: 'orders>inventory', key: '', body: { key: '', n: 3 } },
      ])
    })

    test('backlog-limits-cover-external-transactions: emitting fails when the backlog is full', async () => {
      const { world, outbox: full } = createBoundedOutbox({ maxEvents: 2 })
      const emit = (): Promise<unknown> =>
        library.transaction((tx) => full(tx, 'placed', { key: 'a', n: 1 }))
      await rows(`insert into hf.outbox (edge, partition, id, payload)
        values ('orders>mail', 0, 'by another process', '1')`)

      await emit()
      await assert.rejects(emit(), isFull)
      await rows('delete from hf.outbox')
      await assert.rejects(emit(), isFull, 'the previous measurement still applies')
      world.advance(60_000)
      await emit()

      assert.equal((await emitted()).length, 1)
    })

    test('backlog-limits-cover-external-transactions: with overflow set to drop, the transaction commits and reports the edges that dropped the event', async () => {
      const { outbox: full } = createBoundedOutbox({ maxEvents: 1, overflow: 'drop' })
      const emit = (): Promise<unknown> =>
        library.transaction((tx) => full(tx, 'placed', { key: 'a', n: 1 }))

      assert.deepEqual(
        [await emit(), await emit()],
        [{ dropped: [] }, { dropped: ['orders>mail'] }],
      )
      assert.equal((await emitted()).length, 1)
    })

    test('work-applies-once-per-key: work runs once per key, and later calls get the stored result', async () => {
      let runs = 0
      const work = async (): Promise<{ n: number }> => ({ n: (runs += 1) })

      const first = await library.transaction((tx) => runOnce(tx, 'charge o1', work))
      const second = await library.transaction((tx) => runOnce(tx, 'charge o1', work))

      assert.deepEqual(first, { value: { n: 1 }, isReplayed: false })
      assert.deepEqual(second, { value: { n: 1 }, isReplayed: true })
    })

    test('work-applies-once-per-key: work runs again if its transaction was rolled back', async () => {
      const rolledBack = library.transaction(async (tx) => {
        await runOnce(tx, 'charge o1', async () => 'first')
        throw new RangeError('no')
      })
      await assert.rejects(rolledBack, RangeError)

      const again = await library.transaction((tx) =>
        runOnce(tx, 'charge o1', async () => 'second'),
      )

      assert.deepEqual(again, { value: 'second', isReplayed: false })
    })

    test('canceled-key-never-runs: canceling a key prevents its work from running, but does not undo completed work', async () => {
      await library.transaction((tx) => runOnce(tx, 'charge o1', done))

      const late = await library.transaction((tx) => cancelKey(tx, 'charge o1'))
      const inTime = await library.transaction((tx) => cancelKey(tx, 'charge o2'))
      const again = await library.transaction((tx) => cancelKey(tx, 'charge o2'))

      assert.deepEqual([late, inTime, again], [false, true, true])
      await assert.rejects(
        library.transaction((tx) => runOnce(tx, 'charge o2', done)),
        (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_CANCELLED'),
      )
    })

    test('row-count-means-affected-rows: rowCount counts the affected rows, even when none are returned', async () => {
      const counts = await library.transaction(async (tx) => {
        const claim = `insert into hf.inbox (id, kind) select hf.inbox_id('s', n::text), n
          from generate_series(1, 3) as n on conflict do nothing`
        const written = await tx.query(claim)
        const again = await tx.query(claim)
        const read = await tx.query('select id from hf.inbox')
        return [written, again, read].map(({ rowCount }) => rowCount)
      })

      assert.deepEqual(counts, [3, 0, 3])
    })

    test('nothing-sent-from-other-transactions: using it inside a Holdfast transaction fails with HF_DB_OUTSIDE_TRANSACTION and sends nothing', async () => {
      await library.transaction(async (externalTx) => {
        const inside = holdfast.transaction({ timeoutMs: 120_000 }, async (tx) => {
          await tx.query('select 1')
          await outbox(externalTx, 'placed', { key: 'a', n: 1 })
        })

        await assert.rejects(
          inside,
          (error) =>
            isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION') &&
            error.message.includes(library.name.split(' ', 1)[0] ?? ''),
        )
      })

      assert.deepEqual(await emitted(), [])
    })
  })
}

test('statements-stay-in-given-transaction: postgres.js sends arrays even when fetch_types is disabled', async () => {
  const client = postgres(url, { max: 1, fetch_types: false })
  const words = ['a', 'b"c', String.raw`d\e`, '{f,g}', null]

  const [row] = await client.begin(async (tx) => {
    const { rows } = await toExecutor(tx).query('select to_jsonb($1::text[]) as words', [words])
    return rows
  })
  await client.end()

  assert.deepEqual(row, { words })
})

test('statements-stay-in-given-transaction: postgres.js does not encode the text for a JSON column again', async () => {
  const client = postgres(url, { max: 1 })

  const { rows } = await client.begin((tx) =>
    toExecutor(tx).query('select $1::jsonb as j', ['[1]']),
  )
  await client.end()

  assert.deepEqual(rows, [{ j: [1] }])
})
