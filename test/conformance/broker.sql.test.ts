/**
 * Tests the result of a single HTTP push delivery, including the code and effect of each failure.
 * Covers `delivery-resolves-after-commit` and `failed-delivery-rejects-in-time` of
 * `src/core/events/transport/broker.ts`. The behavior that all brokers share is tested in
 * `broker-suite.ts`.
 *
 * The broker delivers to a real consumer with a real database.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { WireResponse } from '../../src/core/base/world/network.ts'
import type { Broker } from '../../src/core/events/transport/broker.ts'
import type { Message } from '../../src/core/events/envelope/message.ts'
import { httpPush } from '../../src/services/host/http-push.ts'
import { engines } from '../support/databases.ts'
import {
  clear,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  type ManualWorld,
  createTestContext,
  type Step,
} from '../support/event-world.ts'
import { receive } from '../support/service-server.ts'

const noted: Message = {
  id: '019a0000-0000-7000-8000-000000000001',
  edge: 'orders>inventory',
  event: 'orders.noted',
  key: '',
  payload: { key: 'a "quoted" é 🙂 key', n: 1 },
  time: '2026-01-01T00:00:00.000Z',
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  attempt: 1,
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())

  /** Creates an HTTP push broker for a consumer whose handler calls `consume` as its last step. */
  const createPushBroker = (consume: (step: Step) => void = () => {}): Broker => {
    const { system, inventory, orders } = eventSystem(consume)
    const consumer = createTestContext(
      { system, service: inventory },
      { world: manualWorld(), database },
    )
    const world = manualWorld({
      send: (_, { body, headers }) =>
        receive(consumer, incomingRequest(body ?? new Uint8Array(), headers)),
    })
    return httpPush(createTestContext({ system, service: orders }, { world, database }))
  }

  async function seen(): Promise<number[]> {
    const { rows } = await database.query<{ n: number }>('select n from seen order by place')
    return rows.map((row) => row.n)
  }

  describe(`HTTP push, ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('delivery-resolves-after-commit: a message is acknowledged once its effect is committed', async () => {
      await createPushBroker().deliver('inventory', noted, 1_000)

      assert.deepEqual(await seen(), [1])
    })

    test('delivery-resolves-after-commit: a duplicate is acknowledged and has no second effect', async () => {
      const broker = createPushBroker()

      await broker.deliver('inventory', noted, 1_000)
      await broker.deliver('inventory', { ...noted, attempt: 2 }, 1_000)

      assert.deepEqual(await seen(), [1])
    })

    test('delivery-resolves-after-commit: a handler that throws is rolled back and its message is not acknowledged', async () => {
      const broker = createPushBroker(() => {
        throw new RangeError('password=hunter2')
      })

      const failure = await expectFailure(broker.deliver('inventory', noted, 1_000))

      assert.equal(failure.code, 'HF_HANDLER_FAILED')
      assert.equal(failure.effect, 'none')
      assert.match(failure.detail, /^RangeError; see the server log for details, under trace \w+$/)
      assert.doesNotMatch(JSON.stringify([failure.message, failure.detail]), /hunter2/)
      assert.deepEqual(await seen(), [])
      assert.equal((await database.query('select 1 from hf.inbox')).rows.length, 0)
    })

    test('a message that failed is consumed when it is redelivered', async () => {
      let isBroken = true
      const broker = createPushBroker(() => {
        if (isBroken) throw new Error('broken')
      })
      await expectFailure(broker.deliver('inventory', noted, 1_000))

      isBroken = false
      await broker.deliver('inventory', { ...noted, attempt: 2 }, 1_000)

      assert.deepEqual(await seen(), [1])
    })

    test('an event without a subscription fails with HF_EVENT_NO_SUBSCRIPTION', async () => {
      const message = { ...noted, event: 'orders.unsubscribed' }

      const failure = await expectFailure(createPushBroker().deliver('inventory', message, 1_000))

      assert.equal(failure.code, 'HF_EVENT_NO_SUBSCRIPTION')
    })

    test('a payload that violates the contract is rejected with the validation issues', async () => {
      const message = { ...noted, payload: { key: 'a' } }

      const failure = await expectFailure(createPushBroker().deliver('inventory', message, 1_000))

      assert.equal(failure.code, 'HF_EVENT_INVALID')
      assert.match(failure.detail, /n: not an order/)
    })
  })
}

const createBroker = (world: ManualWorld): Broker => {
  const { system, orders: service } = eventSystem()
  // These tests never use the database.
  const database = undefined as never
  return httpPush(createTestContext({ system, service }, { world, database }))
}

describe('HTTP push, without a consumer', () => {
  test('failed-delivery-rejects-in-time: a delivery that times out fails with an unknown effect', async () => {
    const world = manualWorld({
      send: (_, { signal }) =>
        new Promise((_resolve, reject) => {
          signal.addEventListener('abort', () =>
            reject(new HoldfastError('HF_CONNECTION_LOST', { detail: 'aborted' })),
          )
        }),
    })

    const delivery = expectFailure(createBroker(world).deliver('inventory', noted, 700))
    world.advance(700)
    const failure = await delivery

    assert.equal(failure.code, 'HF_CALL_TIMEOUT')
    assert.equal(failure.effect, 'unknown')
    assert.match(failure.message, /700 ms/)
  })

  test('a network error for a message that was not sent is propagated unchanged', async () => {
    const notSent = new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
    const world = manualWorld({ send: () => Promise.reject(notSent) })

    assert.equal(await expectFailure(createBroker(world).deliver('inventory', noted, 700)), notSent)
  })

  test('a 503 without a problem document is a temporary rejection and preserves Retry-After', async () => {
    const response: WireResponse = {
      status: 503,
      headers: { 'content-type': 'text/html', 'retry-after': '7' },
      body: new TextEncoder().encode('<h1>Service Unavailable</h1>'),
    }
    const world = manualWorld({ send: async () => response })

    const failure = await expectFailure(createBroker(world).deliver('inventory', noted, 700))

    assert.equal(failure.code, 'HF_CALL_REJECTED')
    assert.equal(failure.effect, 'unknown')
    assert.equal(failure.retryAfterMs, 7_000)
  })
})

async function expectFailure(delivery: Promise<void>): Promise<HoldfastError> {
  try {
    await delivery
  } catch (error) {
    assert.ok(error instanceof HoldfastError)
    return error
  }
  return assert.fail('expected the delivery to fail, but it was acknowledged')
}
