/**
 * Tests what the relay delivers and when, and that it keeps running until `stop` is called.
 *
 * The databases are real and the consumer is a stub. The tests skip delays by updating `due_at` and
 * the leases instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { writeEvents } from '../../../src/core/events/outbox/writer.ts'
import { BATCH_SIZE_MAX } from '../../../src/core/model/batch-subscription.ts'
import { engines } from '../../support/databases.ts'
import {
  EDGE,
  Relays,
  numberedSteps,
  recordingBroker,
  sentSteps,
} from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
  until,
  outboxSize,
} from '../../support/event-world.ts'

/** The events of one key, of which the last needs a second request. */
const TWO_BATCHES = numberedSteps('k', BATCH_SIZE_MAX + 1)

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  describe(`relay on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('a committed event reaches each subscriber once and leaves the outbox', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }])
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(
        broker.sent
          .map(({ edge, payload }) => [edge, payload])
          .toSorted(([remaining], [right]) => (String(remaining) < String(right) ? -1 : 1)),
        [
          ['orders>inventory', { key: 'a', n: 1 }],
          ['orders>mail', { key: 'a', n: 1 }],
        ],
      )
      const delivered = serviceContext.telemetry.filter((each) => each.type === 'event.delivered')
      assert.deepEqual(
        delivered.map(({ attempts, event }) => [attempts, event]),
        [
          [1, 'orders.placed'],
          [1, 'orders.placed'],
        ],
      )
    })

    test('polling finds a message for which the relay was not woken', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      relays.start(broker, world)
      await until(world, () => world.clock.monotonicMs() > 100)
      const { system, orders: service } = eventSystem()
      const silent = createTestContext({ system, service }, { world: manualWorld(), database })

      await emitSteps(silent, 'placed', [{ key: 'k', n: 1 }])
      const fromMs = world.clock.monotonicMs()
      await until(world, () => sentSteps(broker, EDGE).length === 1)

      const waitedMs = world.clock.monotonicMs() - fromMs
      assert.ok(waitedMs <= 1_100, `${waitedMs} ms`)
    })

    test('message-stays-until-acknowledged: a message stays in the outbox until its consumer acknowledges it', async () => {
      const world = manualWorld()
      const inOutbox: number[] = []
      const broker = recordingBroker(async () => {
        inOutbox.push(await outboxSize(database))
      })
      const { serviceContext } = relays.start(broker, world)

      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }])
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(inOutbox, [1])
    })

    test('events from a transaction that throws are neither stored nor delivered', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)

      await assert.rejects(
        database.transaction({ timeoutMs: 120_000 }, async (tx) => {
          await writeEvents(serviceContext, tx, [
            { event: 'placed', key: 'a', payload: { key: 'a', n: 1 } },
          ])
          throw new Error('no')
        }),
      )
      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 2 }])
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(sentSteps(broker, EDGE), [{ key: 'a', n: 2 }])
    })

    test('a delayed message is sent when it is due, and blocks no other message before then', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)
      await database.transaction({ timeoutMs: 120_000 }, async (tx) => {
        await writeEvents(serviceContext, tx, [
          { event: 'noted', key: '', payload: { key: '', n: 1 } },
        ])
        await tx.query(`update hf.outbox set due_at = clock_timestamp() + interval '1 hour'`)
      })

      await emitSteps(serviceContext, 'noted', [{ key: '', n: 2 }])
      await until(world, async () => (await outboxSize(database)) === 1)
      const early = sentSteps(broker, EDGE)
      await relays.makeDue()
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(early, [{ key: '', n: 2 }])
      assert.deepEqual(sentSteps(broker, EDGE).at(-1), { key: '', n: 1 })
    })

    test('edges-never-block-each-other: a consumer that never responds does not block another consumer', async () => {
      const world = manualWorld()
      const release = Promise.withResolvers<void>()
      const broker = recordingBroker(({ edge }) => (edge === EDGE ? release.promise : undefined))
      const { serviceContext } = relays.start(broker, world)

      await emitSteps(serviceContext, 'placed', numberedSteps('k', 10))
      await until(world, () => sentSteps(broker, 'orders>mail').length === 10)

      assert.equal(sentSteps(broker, EDGE).length, 1)
      release.resolve()
    })

    test('no-error-stops-the-relay: the relay survives database failures', async () => {
      const world = manualWorld({ float: 0.5 })
      let failures = 0
      const failing: Database = {
        exclusive: database.exclusive,
        query: async (text, params, options) => {
          if (failures < 5) {
            failures += 1
            throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'injected by the test' })
          }
          return database.query(text, params, options)
        },
        queryAll: (all, options) => database.queryAll(all, options),
        transaction: (options, work) => database.transaction(options, work),
        close: () => database.close(),
      }
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world, failing)

      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }])
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.equal(sentSteps(broker, EDGE).length, 1)
      const failed = serviceContext.telemetry.filter((each) => each.type === 'error')
      assert.deepEqual(
        failed.map((each) => each.code),
        Array.from({ length: 5 }, () => 'HF_DB_UNREACHABLE'),
      )
    })

    test('a backlog measurement that hangs delays neither leases nor messages', async () => {
      const world = manualWorld()
      const release = Promise.withResolvers<void>()
      let isHanging = false
      const slow: Database = {
        exclusive: database.exclusive,
        query: (text, params, options) => database.query(text, params, options),
        queryAll: async (all, options) => {
          if (all.some(({ text }) => text.includes('oldestMs'))) {
            isHanging = true
            await release.promise
          }
          return database.queryAll(all, options)
        },
        transaction: (options, work) => database.transaction(options, work),
        close: () => database.close(),
      }
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world, slow)
      await until(world, () => isHanging)

      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }])
      await until(world, async () => (await outboxSize(database)) === 0).finally(() =>
        release.resolve(),
      )

      assert.equal(sentSteps(broker, EDGE).length, 1)
    })

    test('stop finishes in-flight deliveries and releases its leases', async () => {
      const world = manualWorld()
      const release = Promise.withResolvers<void>()
      const first = recordingBroker(() => release.promise)
      const { serviceContext, relay: stopping } = relays.start(first, world)
      await emitSteps(serviceContext, 'placed', TWO_BATCHES)
      await until(world, () => sentSteps(first, EDGE).length === 1 && first.sent.length === 2)

      const stopped = stopping.stop()
      release.resolve()
      await stopped
      const remaining = await outboxSize(database)
      const { rows: held } = await database.query(
        'select name from hf.lease where expires_at >= clock_timestamp()',
      )
      const second = recordingBroker()
      relays.start(second, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.equal(remaining, 2)
      assert.deepEqual(held, [])
      assert.deepEqual(sentSteps(second, EDGE), TWO_BATCHES.slice(-1))
    })

    test('dispatch-ends-with-its-lease: a relay that loses and regains a partition discards its old fetch', async () => {
      const world = manualWorld()
      const release = Promise.withResolvers<void>()
      const broker = recordingBroker(() => release.promise)
      const { serviceContext } = relays.start(broker, world)
      const acquired = () =>
        serviceContext.telemetry.filter(
          (each) => each.type === 'lease' && each.change === 'acquired',
        ).length
      await emitSteps(serviceContext, 'placed', TWO_BATCHES)
      await until(world, () => broker.sent.length === 2)
      const before = acquired()

      // Simulate another relay that took the partitions, delivered the remaining events, and
      // stopped.
      await database.query(`update hf.lease set holder = 'another', expires_at = '-infinity'`)
      await database.query(`delete from hf.outbox where (payload ->> 'n')::int > 1`)
      await until(world, () => acquired() === 2 * before)
      release.resolve()
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(sentSteps(broker, EDGE), TWO_BATCHES.slice(0, -1))
    })

    test('one-relay-per-partition: a relay whose lease expired during a pause does not send the rest of its fetch', async () => {
      const world = manualWorld()
      const pause = Promise.withResolvers<void>()
      const slow = recordingBroker(() => pause.promise)
      const { serviceContext } = relays.start(slow, world)
      await emitSteps(serviceContext, 'placed', TWO_BATCHES)
      await until(world, () => slow.sent.length === 2)

      await database.query(`update hf.lease set holder = 'another', token = token + 1`)
      world.advance(60_000)
      pause.resolve()
      await until(world, async () => (await outboxSize(database)) === 2)

      assert.deepEqual(sentSteps(slow, EDGE), TWO_BATCHES.slice(0, -1))
    })
  })
}
