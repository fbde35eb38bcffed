/**
 * Tests batched delivery: one request carries many events, and one failing event does not
 * affect the others.
 *
 * The `orders` relay uses the real HTTP push and `receive` over a fake network.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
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
import { receive } from '../../support/service-server.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /**
   * Starts the `orders` relay. Requests to `inventory` reach the real consumer, and all others
   * receive 204.
   */
  const start = (
    consume: Consume,
    change = (response: WireResponse, _request: number) => response,
  ) => {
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
        return change(response, sent.length)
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

  /** Lists the events that `orders` has not delivered. Those in the outbox have no `failures`. */
  const undelivered = async () => {
    const { rows } = await database.query<{ key: string; failures: number | null }>(
      `select key, null as failures from hf.outbox where edge like 'orders>%'
       union all select ordering_key, failures from hf.waiting_event`,
    )
    return rows
  }

  const isDone = async (): Promise<boolean> => (await undelivered()).length === 0

  describe(`batches on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('many events of a key are sent in one request and consumed in order', async () => {
      const { serviceContext, world, sent } = start(() => {})

      await emitSteps(serviceContext, 'placed', numberedSteps('k', 60))
      await until(world, isDone)

      assert.deepEqual(
        await seen(),
        numberedSteps('k', 60).map(({ n }) => n),
      )
      assert.ok(sent.length <= 2, `${sent.length} requests for 60 events`)
    })

    for (const [consumer, change, requests] of [
      ['results', (response: WireResponse) => response, 1],
      [
        'only status codes',
        ({ status }: WireResponse) => ({ status, headers: {}, body: new Uint8Array() }),
        7,
      ],
    ] as const) {
      test(`only-attributable-errors-count: only a poison event uses attempts if the consumer sends ${consumer}`, async () => {
        const { serviceContext, world, sent } = start(({ n }) => {
          if (n === 2) throw new Error('poison')
        }, change)
        const steps = Array.from({ length: 6 }, (_, n) => ({ key: `k${n}`, n }))

        await emitSteps(serviceContext, 'placed', steps)
        await until(world, async () => {
          const rows = await undelivered()
          return rows.length === 1 && rows[0]?.failures === 1
        })

        assert.deepEqual(
          (await seen()).toSorted((a, b) => a - b),
          [0, 1, 3, 4, 5],
        )
        assert.deepEqual(await undelivered(), [{ key: 'k2', failures: 1 }])
        assert.equal(sent.length, requests)
      })
    }

    test('event-takes-effect-once: a batch whose response was lost is consumed once', async () => {
      const { serviceContext, world } = start(
        () => {},
        (response, request) => {
          if (request > 3) return response
          throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'lost by the test' })
        },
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

    test('an unreachable consumer leaves the events in the outbox', async () => {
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
      const { rows } = await database.query('select 1 from hf.waiting_event')
      isUnreachable = false
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(rows, [])
    })
  })
}
