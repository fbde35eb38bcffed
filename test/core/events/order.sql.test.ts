/**
 * Tests that events stay in order per key despite late commits, failures and concurrent relays.
 *
 * The databases are real and the consumer is a stub. The tests skip delays by updating `due_at`
 * instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { writeEvents } from '../../../src/core/events/outbox/writer.ts'
import { contract } from '../../../src/calls/model/contract.ts'
import { service as declareService } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { system as declareSystem } from '../../../src/services/model/system.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { enqueueReceived, settle } from '../../../src/core/events/outbox/waiting.ts'
import { engines } from '../../support/databases.ts'
import {
  claimEvent,
  EDGE,
  numberedSteps,
  queueOutbox,
  recordingBroker,
  Relays,
  sentSteps,
  storedEvent,
} from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  orders,
  createTestContext,
  HELD_OPEN_TIMEOUT_MS,
  type Step,
  until,
  outboxSize,
} from '../../support/event-world.ts'
import { createServiceRelay } from '../../support/service-server.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  describe(`order on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('fetch-also-reports-waiting-events: later events of a key do not overtake one that waits for a retry', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { system, orders: service } = eventSystem()
      const serviceContext = createTestContext({ system, service }, { world, database })
      const steps = numberedSteps('k', 3)
      await emitSteps(serviceContext, 'placed', steps.slice(0, 1))
      await queueOutbox(database, { status: 'scheduled', due: { inMs: 3_600_000 }, error: 'no' })
      await emitSteps(serviceContext, 'placed', [...steps.slice(1), { key: 'other', n: 1 }])

      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 3)
      await relays.makeDue()
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(sentSteps(broker, EDGE), [{ key: 'other', n: 1 }, ...steps])
    })

    test('an event with a prepare phase is sent alone, also when it follows one without', async () => {
      const db = sql({ migrations: new URL('file:///nowhere/') })
      const source = eventSystem().orders
      const prepared = withPrepare(
        async () => {},
        () => {},
      )
      const consumer = declareService(contract('inventory', {}), db, {
        handlers: {},
        subscriptions: [subscribe(orders.placed, () => {}), subscribe(orders.noted, prepared)],
      })
      const shop = declareSystem('shop', { services: [source, consumer] })
      const [world, broker] = [manualWorld(), recordingBroker()]
      const batched: string[] = []
      await database.query(
        `insert into hf.outbox (edge, partition, id, key, payload, headers)
         select $1, 0, n, 'k', '1', jsonb_build_object('event', case n when 5 then 'orders.noted' else 'orders.placed' end)
         from generate_series(1, 6) as n`,
        [EDGE],
      )
      const relay = createServiceRelay(
        createTestContext({ system: shop, service: source }, { world, database }),
        {
          ...broker,
          async deliverAll(target, messages, timeoutMs) {
            batched.push(...messages.map(({ id }) => id))
            await broker.deliverAll?.(target, messages, timeoutMs)
          },
        },
      )

      relay.start()
      await until(world, async () => (await outboxSize(database)) === 0)
      await relay.stop()

      assert.deepEqual(
        broker.sent.map(({ id }) => id),
        ['1', '2', '3', '4', '5', '6'],
      )
      assert.deepEqual(batched, ['2', '3', '4'])
    })

    test('with two relays, each partition is sent in order by one relay at a time', async () => {
      const world = manualWorld()
      const mayDeliver = Promise.withResolvers<void>()
      const broker = recordingBroker(() => mayDeliver.promise)
      const one = relays.start(broker, world)
      relays.start(broker, world)

      for (let n = 1; n <= 20; n += 1) {
        await emitSteps(
          one.serviceContext,
          'placed',
          ['a', 'b', 'c', 'd', 'e'].map((key) => ({ key, n })),
        )
      }
      // The events stay in the outbox until both relays have polled it.
      world.timers.after(2_000, mayDeliver.resolve)
      await until(world, async () => (await outboxSize(database)) === 0)

      for (const key of ['a', 'b', 'c', 'd', 'e']) {
        assert.deepEqual(
          sentSteps(broker, EDGE).filter((step) => step.key === key),
          numberedSteps(key, 20),
        )
      }
    })

    test('an event stays on the queue if the next one cannot be unblocked', async (t) => {
      await enqueueReceived(database, EDGE, [storedEvent('a1', 'a'), storedEvent('a2', 'a')], [])
      const item = await claimEvent(database, 'a1')
      await database.query(
        `alter table hf.waiting_event add constraint never_ready check (status <> 'ready')`,
      )
      t.after(() => database.query('alter table hf.waiting_event drop constraint never_ready'))

      await assert.rejects(settle(database, item, [item.event], []), /check constraint/)

      const { rows } = await database.query('select status from hf.waiting_event order by seq')
      assert.deepEqual(rows, [{ status: 'running' }, { status: 'blocked' }])
    })

    if (!engine.isConcurrent) return

    test('a row that takes its sequence number early and commits late is delivered', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)
      const mayContinue = Promise.withResolvers<void>()
      const inserted = Promise.withResolvers<void>()
      const late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'a', payload: { key: 'a', n: 1 } },
        ])
        inserted.resolve()
        await mayContinue.promise
      })
      await inserted.promise

      await emitSteps(
        serviceContext,
        'placed',
        ['b', 'c', 'd', 'e', 'f'].map((key) => ({ key, n: 1 })),
      )
      await until(world, () => sentSteps(broker, EDGE).length === 5)
      mayContinue.resolve()
      await late
      await until(world, () => sentSteps(broker, EDGE).length === 6)

      assert.deepEqual(sentSteps(broker, EDGE).at(-1), { key: 'a', n: 1 })
    })

    test('sequence-order-is-commit-order: a transaction that begins first but emits for a key second is delivered second', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { orders: service, system } = eventSystem()
      const serviceContext = createTestContext({ service, system }, { world, database })

      const begun = Promise.withResolvers<void>()
      const mayContinue = Promise.withResolvers<void>()
      const late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
        // Assigns the transaction ID, and any sequence values that the connection caches.
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'other', payload: { key: 'other', n: 1 } },
        ])
        begun.resolve()
        await mayContinue.promise
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'k', payload: { key: 'k', n: 2 } },
        ])
      })
      await begun.promise
      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: 1 }])
      mayContinue.resolve()
      await late
      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(
        sentSteps(broker, EDGE).filter(({ key }) => key === 'k'),
        numberedSteps('k', 2),
      )
    })

    test('each key is delivered in commit order while many writers and the relay run concurrently', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const committed: Step[] = []
      const { serviceContext } = relays.start(broker, world)
      const write = async (n: number) => {
        const key = `k${n % 3}`
        await database
          .transaction({ timeoutMs: 120_000, lockTimeoutMs: 120_000 }, async (tx) => {
            await writeEvents(serviceContext, tx, [{ event: 'placed', key, payload: { key, n } }])
            // Some transactions commit slowly. Without the key's lock, others would overtake them.
            await tx.query('select pg_sleep(case when $1 then 0.04 else 0 end)', [n % 5 === 0])
            if (n % 20 === 7) throw new Error('rolled back')
            // The key is locked until the commit.
            committed.push({ key, n })
          })
          .catch(() => {})
        serviceContext.wake()
      }

      const writers = Array.from({ length: 6 }, async (_, writer) => {
        for (let n = writer; n < 120; n += 6) await write(n)
      })
      let isWritten = false
      const all = Promise.all(writers).then(() => (isWritten = true))
      await until(world, async () => isWritten && (await outboxSize(database)) === 0)
      await all

      assert.equal(committed.length, 114)
      assert.deepEqual(
        Map.groupBy(sentSteps(broker, EDGE), ({ key }) => key),
        Map.groupBy(committed, ({ key }) => key),
      )
    })
  })
}
