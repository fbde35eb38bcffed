/**
 * Tests what follows a failed delivery: retries, duplicates, dead letters and redrives.
 *
 * The databases are real. The consumer is a stub, or the real `receive` behind a fake network. The
 * tests skip delays by updating `due_at` and the leases instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import type { Database } from '../../../packages/holdfast/src/db/index.ts'
import {
  listDeadLetters,
  redrive,
} from '../../../packages/holdfast/src/events/dead-letters/dead-letters.ts'
import { httpPush } from '../../../packages/holdfast/src/events/broker/http-push.ts'
import { receive } from '../../../packages/holdfast/src/events/consumer/consumer.ts'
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
  type Consume,
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  type ManualWorld,
  createTestContext,
  type Step,
  until,
  outboxSize,
} from '../../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  async function seen(): Promise<unknown[]> {
    return (await database.query('select key, n from seen order by place')).rows
  }

  describe(`redelivery on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('a poison message blocks only its key, and is dead-lettered after twelve attempts', async () => {
      const world = manualWorld({ float: 0.002 })
      const broker = recordingBroker(({ payload }) => {
        if (isPoison(payload)) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'poison' })
      })
      const { serviceContext } = relays.start(broker, world)

      await emitSteps(serviceContext, 'placed', [
        { key: 'bad', n: -1 },
        ...numberedSteps('bad', 3),
        ...numberedSteps('good', 3),
      ])
      await until(world, async () => {
        await relays.makeDue()
        return (await listDeadLetters(database, { edge: EDGE })).length === 1
      })
      await until(
        world,
        () => sentSteps(broker, EDGE).filter(({ key }) => key === 'good').length === 3,
      )

      const sent = sentSteps(broker, EDGE)
      assert.deepEqual(
        sent.filter(({ key }) => key === 'good'),
        numberedSteps('good', 3),
      )
      assert.equal(sent.filter(({ key }) => key === 'bad').length, 12)
      const [dead] = await listDeadLetters(database, { edge: EDGE })
      assert.deepEqual(
        [dead?.event, dead?.key, dead?.attempts, dead?.lastError],
        ['orders.placed', 'bad', 12, 'HF_HANDLER_FAILED: poison'],
      )
    })

    test('V5: a message that crashes the relay is dead-lettered after twelve crashes', async () => {
      const { system, orders: service } = eventSystem()
      const serviceContext = createTestContext(
        { system, service },
        { world: manualWorld(), database },
      )
      await emitSteps(serviceContext, 'placed', [
        { key: 'bad', n: -1 },
        ...numberedSteps('good', 3),
      ])

      // The first crash is not counted, because the relay records attempts in advance only after a
      // crash.
      for (let crashes = 0; crashes < 13; crashes += 1) {
        assert.deepEqual(await listDeadLetters(database, { edge: EDGE }), [])
        await relays.runUntilCrash(({ edge, payload }) => edge === EDGE && isPoison(payload))
      }

      const [dead] = await listDeadLetters(database, { edge: EDGE })
      assert.deepEqual([dead?.key, dead?.attempts], ['bad', 12])
      assert.equal(await outboxSize(database), 1, 'all others were delivered')
    })

    test('a consumer that fails every event creates no dead letters', async () => {
      const world = manualWorld({ float: 0.002 })
      let isFixed = false
      const broker = recordingBroker(() => {
        if (!isFixed) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'TypeError' })
      })
      const { serviceContext } = relays.start(broker, world)
      await emitSteps(serviceContext, 'noted', numberedSteps('', 6))
      await until(world, async () => {
        await relays.makeDue()
        return broker.sent.length >= 6 * 13
      })
      const dead = await listDeadLetters(database)

      isFixed = true
      await until(world, async () => {
        await relays.makeDue()
        return (await outboxSize(database)) === 0
      })

      assert.deepEqual(dead, [])
    })

    test('the relay backs off from a consumer that fails every event', async () => {
      const world = manualWorld({ float: 1 })
      const broker = recordingBroker(() => {
        throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'TypeError' })
      })
      const { serviceContext } = relays.start(broker, world)
      await emitSteps(serviceContext, 'noted', numberedSteps('', 200))
      await until(world, () => broker.sent.length > 0)

      const until2s = world.clock.monotonicMs() + 2_000
      await until(world, () => world.clock.monotonicMs() >= until2s)

      assert.ok(broker.sent.length < 100, `${broker.sent.length} of 200 were tried`)
    })

    test('K1: a redriven event is delivered before later events of its key', async () => {
      const world = manualWorld({ float: 0.002 })
      let isFixed = false
      const broker = recordingBroker(({ payload }) => {
        if (isPoison(payload) && !isFixed) throw new Error('still broken')
      })
      const { serviceContext } = relays.start(broker, world)
      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: -1 }, ...numberedSteps('k', 3)])
      await until(world, async () => {
        await relays.makeDue()
        return (await listDeadLetters(database)).length === 2
      })
      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: 4 }])

      // Count first, because the relay may deliver before `redrive` returns.
      const before = sentSteps(broker, EDGE).length
      isFixed = true
      const redriven = await redrive(database, { edge: EDGE })
      await until(world, () => sentSteps(broker, EDGE).length === before + 5)

      assert.equal(redriven, 1)
      assert.deepEqual(
        sentSteps(broker, EDGE)
          .slice(before)
          .map(({ n }) => n),
        [-1, 1, 2, 3, 4],
      )
      assert.equal((await listDeadLetters(database)).length, 1)
    })

    test('a crash between delivery and deletion causes a duplicate, which the inbox discards', async () => {
      const world = manualWorld({ send: sendToConsumer(database) })
      const { system, orders: service } = eventSystem()
      const serviceContext = createTestContext({ system, service }, { world, database })
      const real = httpPush(serviceContext)
      const hang = Promise.withResolvers<void>()
      const hanging = recordingBroker(async (message) => {
        await real.deliver('inventory', message, 1_000)
        await hang.promise
      })
      relays.start(hanging, world)
      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }])
      await until(world, async () => (await seen()).length === 1)

      await database.query(`update hf.lease set expires_at = '-infinity'`)
      const { serviceContext: next } = relays.start(real, world)
      await until(world, async () => (await outboxSize(database)) === 0)
      hang.resolve()

      assert.ok(next.telemetry.some((each) => each.type === 'event.delivered'))
      assert.deepEqual(await seen(), [{ key: '', n: 1 }])
    })

    test('an unreachable consumer uses up no attempts, however long the outage lasts', async () => {
      const world = manualWorld({ float: 0.1 })
      let attempts = 0
      let isUnreachable = true
      const broker = recordingBroker(() => {
        attempts += 1
        if (isUnreachable)
          throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
      })
      const { serviceContext } = relays.start(broker, world)
      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }])
      await until(world, () => attempts >= 20)

      const { rows } = await database.query(
        'select attempts, last_error as error, due_at from hf.outbox',
      )
      isUnreachable = false
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(rows, [{ attempts: 0, error: null, due_at: null }])
    })

    test('U3: a process that cannot reach a consumer hands the edge over to one that can', async () => {
      const world = manualWorld({ float: 0.9 })
      const unreachable = recordingBroker(() => {
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'no address' })
      })
      const { serviceContext } = relays.start(unreachable, world)
      await emitSteps(serviceContext, 'placed', [
        ...numberedSteps('a', 3),
        ...numberedSteps('b', 3),
      ])
      await until(world, () => unreachable.sent.length > 0)

      const reachable = recordingBroker()
      relays.start(reachable, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      const sent = sentSteps(reachable, EDGE)
      assert.deepEqual(
        ['a', 'b'].flatMap((name) => sent.filter(({ key }) => key === name)),
        [...numberedSteps('a', 3), ...numberedSteps('b', 3)],
      )
    })

    test('U3: leases do not change hands constantly when no process can reach the consumer', async () => {
      const world = manualWorld({ float: 0.9 })
      const unreachable = recordingBroker(() => {
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'no address' })
      })
      const contexts = [
        relays.start(unreachable, world).serviceContext,
        relays.start(unreachable, world).serviceContext,
      ]
      await emitSteps(contexts[0] ?? assert.fail(), 'noted', [{ key: '', n: 1 }])

      await until(world, () => world.clock.monotonicMs() >= 60_000)

      const changes = contexts
        .flatMap(({ telemetry }) => telemetry)
        .filter((each) => each.type === 'lease' && each.name.startsWith(`relay:${EDGE}`))
      assert.ok(changes.length <= 60, `${changes.length} changes of four leases in a minute`)
    })
  })
}

function isPoison(payload: unknown): boolean {
  // The payloads of this file are steps.
  return (payload as Step).n < 0
}

/** Returns a `send` function that delivers to the real consumer, which uses the same database. */
function sendToConsumer(database: Database, consume?: Consume): ManualWorld['network']['send'] {
  const { system, inventory: service } = eventSystem(consume)
  const serviceContext = createTestContext({ system, service }, { world: manualWorld(), database })
  return (_, { body, headers }) =>
    receive(serviceContext, incomingRequest(body ?? new Uint8Array(), headers))
}
