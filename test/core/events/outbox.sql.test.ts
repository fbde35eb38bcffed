import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { writeEvents } from '../../../src/core/events/outbox/writer.ts'
import { executeCommand } from '../../../src/core/transaction/idempotent-transaction.ts'
import { engines } from '../../support/databases.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
  outboxSize,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'

const placed = (key: string, n: number) => ({ event: 'placed', key, payload: { key, n } })

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const { system, orders: service } = eventSystem()
  const serviceContext = () =>
    createTestContext({ system, service }, { world: manualWorld(), database })

  async function waitForLockWaiter(shouldStop: () => boolean): Promise<void> {
    const waiters = `select 1 from pg_locks where locktype = 'advisory' and not granted`
    await eventually(async () => (await database.query(waiters)).rowCount > 0 || shouldStop())
  }

  /**
   * One transaction emits, a second waits for the same key, and the first emits again. Returns the
   * order in which they finished, and the rows.
   */
  async function raceEmitters(event: string): Promise<{ ended: string[]; rows: number[] }> {
    const orders = serviceContext()
    const pendingEvent = (n: number) => ({ ...placed('k', n), event })
    const mayContinue = Promise.withResolvers<void>()
    const flushed = Promise.withResolvers<void>()
    const ended: string[] = []
    const first = database.transaction({ timeoutMs: 120_000 }, async (tx) => {
      await writeEvents(orders, tx, [pendingEvent(1)])
      flushed.resolve()
      await mayContinue.promise
      await writeEvents(orders, tx, [pendingEvent(2)])
      ended.push('first')
    })
    await flushed.promise
    const second = database
      .transaction({ timeoutMs: 120_000 }, (tx) => writeEvents(orders, tx, [pendingEvent(3)]))
      .then(() => ended.push('second'))
    await waitForLockWaiter(() => ended.length > 0)
    mayContinue.resolve()
    await Promise.all([first, second])
    const { rows } = await database.query<{ n: number }>(
      `select (payload ->> 'n')::int as n from hf.outbox where edge = 'orders>inventory' order by seq`,
    )
    return { ended, rows: rows.map(({ n }) => n) }
  }

  describe(`outbox on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('a message has one row for each subscriber, all with the same ID', async () => {
      const orders = serviceContext()

      await emitSteps(orders, 'placed', [{ key: 'a', n: 1 }])

      const { rows } = await database.query<{ edge: string; id: string }>(
        'select edge, id from hf.outbox order by edge',
      )
      assert.deepEqual(
        rows.map((row) => row.edge),
        ['orders>inventory', 'orders>mail'],
      )
      assert.equal(rows[0]?.id, rows[1]?.id)
      const [emitted] = orders.telemetry
      assert.ok(emitted?.type === 'event.emitted')
      assert.deepEqual(emitted.edges, ['orders>inventory', 'orders>mail'])
    })

    test('an event without subscribers writes no row', async () => {
      await emitSteps(serviceContext(), 'unsubscribed', [{ key: 'a', n: 1 }])

      assert.equal(await outboxSize(database), 0)
    })

    test('seq follows the order in which the handler emitted, across all keys', async () => {
      const steps = Array.from({ length: 50 }, (_, n) => ({ key: `k${n % 7}`, n }))

      await emitSteps(serviceContext(), 'placed', steps)

      const { rows } = await database.query<{ n: number }>(
        `select (payload ->> 'n')::int as n from hf.outbox where edge = 'orders>mail' order by seq`,
      )
      assert.deepEqual(
        rows.map((row) => row.n),
        steps.map((step) => step.n),
      )
    })

    test('a payload can be null, and any JSON value is preserved', async () => {
      const payload = { text: `it's "quoted" \\ {,} é 🙂`, nothing: null, list: [1.5, []] }

      await database.transaction({ timeoutMs: 120_000 }, (tx) =>
        writeEvents(serviceContext(), tx, [
          { event: 'noted', key: '', payload: null },
          { event: 'noted', key: '', payload },
        ]),
      )

      const { rows } = await database.query('select payload as body from hf.outbox order by seq')
      assert.deepEqual(rows, [{ body: null }, { body: payload }])
    })

    test('outbox-rows-share-the-transaction: a transaction that rolls back leaves no row, reports no telemetry and wakes no relay', async () => {
      const orders = serviceContext()
      let wakes = 0
      const watched = { ...orders, wake: () => (wakes += 1) }

      await assert.rejects(
        executeCommand(
          watched,
          { claim: { scope: 's', id: '1' }, timeoutMs: 120_000 },
          async (tx) => {
            await writeEvents(watched, tx, [placed('a', 1)])
            throw new Error('the handler failed')
          },
        ),
        /the handler failed/,
      )

      assert.equal(await outboxSize(database), 0)
      assert.deepEqual(orders.telemetry, [])
      assert.equal(wakes, 0)
    })

    test('outbox-rows-share-the-transaction: one transaction writes both the inbox row and the outbox row', async () => {
      await executeCommand(
        serviceContext(),
        { claim: { scope: 's', id: '1' }, timeoutMs: 120_000 },
        async () => ({
          status: 200,
          body: '',
          events: [placed('a', 1)],
          isRefused: false,
        }),
      )

      const { rows } = await database.query(
        `select distinct inbox.xmin = outbox.xmin as one from hf.inbox, hf.outbox`,
      )
      assert.deepEqual(rows, [{ one: true }])
    })

    test('relay-wakes-after-commit: the relay is woken after the commit, when it can see the rows', async () => {
      const seen: Promise<number>[] = []
      const orders = { ...serviceContext(), wake: () => void seen.push(outboxSize(database)) }

      await emitSteps(orders, 'noted', [{ key: '', n: 1 }])

      assert.deepEqual(await Promise.all(seen), [1])
    })

    if (!engine.isConcurrent) return

    test('sequence-order-is-commit-order: the second transaction to emit for a key commits second', async () => {
      const found = await raceEmitters('placed')

      assert.deepEqual(found, { ended: ['first', 'second'], rows: [1, 2, 3] })
    })

    test('sequence-order-is-commit-order: the second transaction to emit for a key commits second when there is one subscriber', async () => {
      const found = await raceEmitters('noted')

      assert.deepEqual(found, { ended: ['first', 'second'], rows: [1, 2, 3] })
    })

    test('key-locks-cannot-deadlock: transactions that emit for the same keys in opposite orders do not deadlock', async () => {
      const orders = serviceContext()
      const keys = Array.from({ length: 30 }, (_, n) => `k${n}`)
      let runs = 0
      const run = (order: readonly string[]) =>
        database.transaction({ timeoutMs: 120_000 }, async (tx) => {
          runs += 1
          const events = order.map((key) => placed(key, 1))
          await writeEvents(orders, tx, events)
        })

      await Promise.all(
        Array.from({ length: 10 }, (_, n) => run(n % 2 === 0 ? keys : keys.toReversed())),
      )

      // A deadlock victim would be retried, which would increase the count.
      assert.equal(runs, 10)
    })
  })
}
