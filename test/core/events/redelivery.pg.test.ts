/**
 * Tests what follows a failed delivery: retries, duplicates, dead letters and redrives.
 *
 * The databases are real. The consumer is a stub, or the real `receive` behind a fake network. The
 * tests skip delays by making events due and expiring leases instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { event, job, subscribe } from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { listDeadLetters, redrive } from '../../../src/core/events/dead-letters.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { CRASHES_PARKED, PARKED_BY_CRASHES } from '../../../src/core/queue/crashes.ts'
import { totalDelayMs } from '../../../src/core/model/retry-policy.ts'
import { engines } from '../../support/databases.ts'
import {
  EDGE,
  Relays,
  numberedSteps,
  queueOutbox,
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
import { receive } from '../../support/service-server.ts'
import { openRigs } from '../../conformance/attempts/rig.ts'

const startRig = await openRigs()

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  async function seen(): Promise<unknown[]> {
    return (await database.query('select key, n from seen order by place')).rows
  }

  describe(`redelivery on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('a poison message blocks only its key, and is dead-lettered after its attempts', async () => {
      const world = manualWorld({ float: 0.002 })
      const broker = recordingBroker(({ payload }) => {
        if (isPoison(payload)) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'poison' })
      })
      const { serviceContext } = relays.start(broker, world, database, {
        retry: { maxAttempts: 3 },
      })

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
      assert.equal(sent.filter(({ key }) => key === 'bad').length, 3)
      const [dead] = await listDeadLetters(database, { edge: EDGE })
      assert.deepEqual(
        [dead?.event, dead?.key, dead?.attempts, dead?.lastError],
        ['orders.placed', 'bad', 3, 'HF_HANDLER_FAILED: poison'],
      )
    })

    test('a message that keeps crashing the relay is dead-lettered, and the others are delivered', async () => {
      const { system, orders: service } = eventSystem()
      const serviceContext = createTestContext(
        { system, service },
        { world: manualWorld(), database },
      )
      await emitSteps(serviceContext, 'placed', [
        { key: 'bad', n: -1 },
        ...numberedSteps('good', 3),
      ])

      // The first crash is not counted, because only the work queue counts them.
      for (let crashes = 0; crashes <= CRASHES_PARKED; crashes += 1) {
        assert.deepEqual(await listDeadLetters(database, { edge: EDGE }), [])
        await relays.runUntilCrash(({ edge, payload }) => edge === EDGE && isPoison(payload))
      }

      const [world, broker] = [manualWorld(), recordingBroker()]
      await relays.expireLeases()
      relays.start(broker, world)
      await until(world, async () => (await listDeadLetters(database)).length > 0)

      const [dead] = await listDeadLetters(database, { edge: EDGE })
      assert.deepEqual([dead?.key, dead?.lastError, broker.sent], ['bad', PARKED_BY_CRASHES, []])
      assert.equal(await outboxSize(database), 1, 'all others were delivered')
    })

    test('an event type that the consumer cannot handle yet uses no attempts, and delays only its own keys', async () => {
      const world = manualWorld()
      let isFixed = false
      const broker = recordingBroker((message) => {
        if (message.event === 'orders.placed' && !isFixed)
          throw new HoldfastError('HF_EVENT_VERSION_UNSUPPORTED', { detail: 'version 2' })
      })
      const notedKeys = (): string[] =>
        broker.sent.filter((each) => each.event === 'orders.noted').map(({ key }) => key)
      // There are more failing events than one fetch returns.
      await database.query(
        `insert into hf.outbox (edge, partition, id, key, payload, headers)
         select $1, 0, event || n, n::text, '{}', jsonb_build_object('event', event)
         from (values ('orders.placed', 1, 510), ('orders.noted', 509, 512)) as types(event, low, high), generate_series(low, high) as n`,
        [EDGE],
      )

      relays.start(broker, world, database, { retry: [] })
      await until(world, async () => (await outboxSize(database)) === 512)
      const early = notedKeys()
      isFixed = true
      await relays.makeDue()
      await until(world, () => notedKeys().length === 4)

      assert.deepEqual(early.toSorted(), ['511', '512'])
      assert.deepEqual(await listDeadLetters(database), [])
    })

    test('fruitless-requests-are-rate-limited: the retries of a consumer that fails every event are bounded by the slots of the edge', async () => {
      const world = manualWorld()
      const broker = recordingBroker(({ edge }) => {
        if (edge === EDGE) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'TypeError' })
      })
      const { system, orders: service } = eventSystem()
      await emitSteps(
        createTestContext({ system, service }, { world, database }),
        'noted',
        numberedSteps('', 300),
      )
      await queueOutbox(database, { status: 'ready', error: 'no' })

      relays.start(broker, world)
      await until(world, () => broker.sent.length > 0)
      const endMs = world.clock.monotonicMs() + 450
      await until(world, () => world.clock.monotonicMs() >= endMs)
      const { length } = broker.sent

      assert.ok(length > 16 && length <= 5 * 16, `16 slots made ${length} requests in 450 ms`)
    })

    test('redrive-keeps-key-order: a redriven event is delivered before later events of its key', async () => {
      const world = manualWorld({ float: 0.002 })
      let isFixed = false
      const broker = recordingBroker(({ edge, payload }) => {
        if (edge === EDGE && isPoison(payload) && !isFixed) throw new Error('still broken')
      })
      const { serviceContext } = relays.start(broker, world, database, { retry: [] })
      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: -1 }, ...numberedSteps('k', 3)])
      await until(world, async () => {
        await relays.makeDue()
        return (await listDeadLetters(database)).length === 1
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
      assert.deepEqual(await listDeadLetters(database), [])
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

      const { rows } = await database.query('select due_at from hf.outbox')
      isUnreachable = false
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(rows, [{ due_at: null }], 'the event has not left the outbox')
    })

    test('failing-relay-releases-the-edge: a process that cannot reach a consumer hands the edge over to one that can', async () => {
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

    test('failing-relay-releases-the-edge: leases do not change hands constantly when no process can reach the consumer', async () => {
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

const { placed } = contract('orders', { placed: event({ payload: z.object({}) }) })

test('retries that outlast an event are rejected when they are declared', () => {
  for (const retry of [
    ['1d', '3d', '7d'],
    ['7d'],
    { maxAttempts: 200 },
    { maxDuration: '8d' },
  ] as const)
    assert.throws(() => subscribe(placed, () => {}, { retry }), /expires after 7 days/)
  for (const retry of [
    ['1d', '5d'],
    { maxAttempts: 150 },
    { maxAttempts: 200, maxDuration: '3d' },
  ] as const)
    subscribe(placed, () => {}, { retry })
})

test('a job gets all the attempts that it declares, however long they take', () => {
  const { retry } = job({ name: 'remind', retry: { maxAttempts: 200 }, run() {} })
  assert.equal(totalDelayMs(retry), (4_095 + 187 * 3_600) * 1_000)
  assert.ok(retry.maxDurationMs > totalDelayMs(retry))
})

test('a retryAfter beyond the expiry makes a dead letter at once', async () => {
  await using rig = await startRig('event handler', { run: ({ retryAfter }) => retryAfter('8d') })
  await rig.assertState({ status: 'failed', starts: 1 })
  assert.match((await rig.read()).error ?? '', /^HF_RETRY_REQUESTED.*at most 7 days/)
})
