/**
 * Tests that an outage dead-letters no event when a gateway responds for the consumer or the
 * consumer's database hangs. An event that crashes its consumer or always times out must still
 * become a dead letter.
 *
 * The tests use a real relay and HTTP push, and the fake network acts as the gateway. There is only
 * one event, so the relay cannot infer the cause from other deliveries. Retry delays are skipped by
 * making the event due.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Network } from '../../../src/core/base/world/world.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import { problemReply } from '../../../src/core/http/problem-details.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { type DeadLetter, listDeadLetters } from '../../../src/core/events/dead-letters.ts'
import { pglite } from '../../support/databases.ts'
import { Relays } from '../../support/event-relays.ts'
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

const database = await eventDatabase(await pglite.fresh('core'))
after(() => database.close())
const relays = new Relays(database)

const MAX_ATTEMPTS = 3

/** Emits one event to a consumer behind `send`, and retries it until `isDone` returns true. */
async function deliverUntil(send: Network['send'], isDone: () => Promise<boolean>): Promise<void> {
  const world = manualWorld({
    float: 0.002,
    send: async (origin, request) =>
      origin === 'http://inventory' ? send(origin, request) : htmlResponse(204),
  })
  const { system, orders: service } = eventSystem()
  const broker = httpPush(createTestContext({ system, service }, { world, database }))
  const { serviceContext, relay } = relays.start(broker, world, database, {
    retry: { maxAttempts: MAX_ATTEMPTS },
  })
  await emitSteps(serviceContext, 'placed', [{ key: 'k', n: 1 }])
  await until(world, async () => {
    // Pauses and polls take seconds, and each step of `until` costs several statements.
    world.advance(100)
    await relays.makeDue()
    relay.wake()
    return isDone()
  })
}

describe('behind a gateway', () => {
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  for (const status of [502, 503]) {
    test(`a long outage with status ${status} dead-letters no event`, async () => {
      let [requests, isUnreachable] = [0, true]
      let dead: readonly DeadLetter[] = []
      const send: Network['send'] = async () => {
        requests += 1
        return isUnreachable ? htmlResponse(status) : htmlResponse(204)
      }

      await deliverUntil(send, async () => {
        if (requests >= 20 || dead.length > 0) isUnreachable = false
        dead = await listDeadLetters(database)
        return dead.length > 0 || (await outboxSize(database)) === 0
      })

      assert.deepEqual(dead, [])
    })
  }

  test('an event that crashes its consumer is dead-lettered after its attempts', async () => {
    let [crashes, downFor] = [0, 0]
    const send: Network['send'] = async (_, { method }) => {
      if (downFor > 0) {
        downFor -= 1
        return htmlResponse(502)
      }
      if (method !== 'POST') return htmlResponse(405)
      crashes += 1
      downFor = 4
      return htmlResponse(502)
    }

    await deliverUntil(
      send,
      async () => (await listDeadLetters(database)).length > 0 || crashes > 50,
    )

    const [dead] = await listDeadLetters(database)
    assert.equal(dead?.attempts, MAX_ATTEMPTS)
  })
})

describe('a consumer that times out', () => {
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  for (const code of ['HF_DB_TIMEOUT', 'HF_DEADLINE_EXPIRED'] as const) {
    /** Delivers an event that fails with `code`, for twenty requests or until it becomes a dead letter. */
    const deliverWithReadiness = async (ready: 200 | 503): Promise<readonly DeadLetter[]> => {
      let requests = 0
      const send: Network['send'] = async (_, { method }) => {
        requests += 1
        if (method !== 'POST') return htmlResponse(ready)
        return problemReply(new HoldfastError(code, { detail: 'late' }), 'trace')
      }
      await deliverUntil(
        send,
        async () => requests >= 20 || (await listDeadLetters(database)).length > 0,
      )
      return listDeadLetters(database)
    }

    test(`${code} dead-letters no event while the database hangs`, async () => {
      assert.deepEqual(await deliverWithReadiness(503), [])
    })

    test(`${code} dead-letters an event that always times out after its attempts`, async () => {
      const [dead] = await deliverWithReadiness(200)

      assert.equal(dead?.attempts, MAX_ATTEMPTS)
    })
  }
})

/** Builds a response from a gateway, or from any server that does not use Holdfast. */
function htmlResponse(status: number): WireResponse {
  return { status, headers: { 'content-type': 'text/html' }, body: new Uint8Array() }
}
