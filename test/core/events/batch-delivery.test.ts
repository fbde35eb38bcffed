/**
 * Tests batched delivery: one transaction consumes many events, and one failing event does not
 * affect the others.
 *
 * The `orders` relay uses the real HTTP push and `receive` over a fake network.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import { httpPush } from '../../../packages/holdfast/src/events/broker/http-push.ts'
import { receive } from '../../../packages/holdfast/src/events/consumer/consumer.ts'
import { engines } from '../../support/databases.ts'
import { numberedSteps, Relays } from '../../support/event-relays.ts'
import {
  type Consume,
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  type ManualWorld,
  manualWorld,
  createTestContext,
  until,
  outboxSize,
} from '../../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  /**
   * Starts the `orders` relay. Requests to `inventory` reach the real consumer, and all others
   * receive 204.
   */
  const start = (consume: Consume, dropsResponse: (request: number) => boolean = () => false) => {
    const { system, inventory, orders } = eventSystem(consume)
    const sent: number[] = []
    const consumer = createTestContext(
      { system, service: inventory },
      { world: manualWorld(), database },
    )
    const world: ManualWorld = manualWorld({
      send: async (origin, { method, body, headers }) => {
        // A request to another service, or a health check.
        if (origin !== 'http://inventory' || method === 'GET') {
          return { status: 204, headers: {}, body: new Uint8Array() }
        }
        const text = new TextDecoder().decode(body)
        sent.push(text.startsWith('[') ? JSON.parse(text).length : 1)
        const response = await receive(consumer, incomingRequest(body ?? '', headers))
        if (!dropsResponse(sent.length)) return response
        throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'lost by the test' })
      },
    })
    const push = httpPush(createTestContext({ system, service: orders }, { world, database }))
    const { serviceContext } = relays.start(push, world)
    return { serviceContext, world, sent, consumer }
  }

  const seen = async (): Promise<number[]> => {
    const { rows } = await database.query<{ n: number }>('select n from seen order by place')
    return rows.map((row) => row.n)
  }

  /** Returns true when the outbox of `orders` contains only dead letters. */
  const isDone = async (): Promise<boolean> => {
    const { rows } = await database.query(
      `select 1 from hf.outbox where edge like 'orders>%' and due_at is distinct from 'infinity'`,
    )
    return rows.length === 0
  }

  describe(`batches on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('R3: many events of a key are sent in one request and consumed in order', async () => {
      const { serviceContext, world, sent } = start(() => {})

      await emitSteps(serviceContext, 'placed', numberedSteps('k', 60))
      await until(world, isDone)

      assert.deepEqual(
        await seen(),
        numberedSteps('k', 60).map(({ n }) => n),
      )
      assert.ok(sent.length <= 2, `${sent.length} requests for 60 events`)
    })

    test('C4: a poison event is isolated, and the rest of its batch is consumed once', async () => {
      const { serviceContext, world } = start(({ n }) => {
        if (n === 7) throw new Error('poison')
      })
      const steps = Array.from({ length: 20 }, (_, n) => ({ key: `k${n}`, n }))

      await emitSteps(serviceContext, 'placed', steps)
      await until(world, async () => {
        await relays.makeDue()
        return isDone()
      })

      const expected = steps.map(({ n }) => n).filter((n) => n !== 7)
      assert.deepEqual(
        (await seen()).toSorted((a, b) => a - b),
        expected,
      )
      const { rows } = await database.query<{ key: string }>(
        `select key from hf.outbox where due_at = 'infinity' and edge = 'orders>inventory'`,
      )
      assert.deepEqual(rows, [{ key: 'k7' }])
    })

    test('J1: a single failing event is sent exactly twelve times', async () => {
      const { serviceContext, world, sent } = start(() => {
        throw new Error('poison')
      })

      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: 1 }])
      await until(world, () =>
        serviceContext.telemetry.some(
          (each) => each.type === 'event.delivery_failed' && each.retryInMs === undefined,
        ),
      )

      assert.equal(sent.length, 12)
    })

    test('C2: a batch whose response was lost is consumed once', async () => {
      const { serviceContext, world } = start(
        () => {},
        (request) => request <= 3,
      )

      await emitSteps(serviceContext, 'placed', numberedSteps('k', 10))
      await until(world, async () => {
        await relays.makeDue()
        return isDone()
      })

      assert.deepEqual(
        await seen(),
        numberedSteps('k', 10).map(({ n }) => n),
      )
    })

    test('each event of a batch keeps the trace in which it was emitted', async () => {
      const { serviceContext, world, consumer } = start(() => {})

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }])
      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 2 }])
      await until(world, isDone)

      const traces = (
        telemetry: typeof serviceContext.telemetry,
        type: 'event.emitted' | 'event.consumed',
      ) =>
        telemetry.flatMap((each) =>
          each.type === type && 'id' in each ? [[each.id, each.traceId]] : [],
        )
      assert.deepEqual(
        traces(consumer.telemetry, 'event.consumed'),
        traces(serviceContext.telemetry, 'event.emitted'),
      )
    })

    test('an unreachable consumer does not increase the attempt count of any row', async () => {
      const { system, orders } = eventSystem()
      let isUnreachable = true
      const world = manualWorld({
        send: async () => {
          if (isUnreachable)
            throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
          return { status: 204, headers: {}, body: new Uint8Array() }
        },
      })
      const { serviceContext } = relays.start(
        httpPush(createTestContext({ system, service: orders }, { world, database })),
        world,
      )
      await emitSteps(serviceContext, 'placed', numberedSteps('k', 10))

      await until(world, () =>
        serviceContext.telemetry.some((each) => each.type === 'event.delivery_failed'),
      )
      const { rows } = await database.query('select max(attempts) as most from hf.outbox')
      isUnreachable = false
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(rows, [{ most: 0 }])
    })
  })
}
