/**
 * Goal: behind a gateway that answers in the consumer's place, or before a database that hangs, an outage kills
 * no event; and an event that brings its consumer down, or always takes too long, is given up all the same.
 *
 * Method: a real relay and HTTP push for a single event, so that no other tells whose fault it is; the
 * network of the test is the gateway. Waits in the database are cut short by SQL, never slept.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { Network, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { problemReply } from '../../packages/holdfast/src/rpc/protocol/problem-details.ts'
import { httpPush } from '../../packages/holdfast/src/messaging/broker/http-push.ts'
import {
  type DeadLetter,
  listDead,
} from '../../packages/holdfast/src/messaging/dead-letters/dead-letters.ts'
import { pglite } from '../support/databases.ts'
import { Relays } from '../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  siteOf,
  until,
  waiting,
} from '../support/event-world.ts'

const database = await eventDatabase(await pglite.fresh())
after(() => database.close())
const relays = new Relays(database)

/** Emits one event to a consumer behind `send`, and tries it until `isDone`. */
async function tried(send: Network['send'], isDone: () => Promise<boolean>): Promise<void> {
  const world = manualWorld({ float: 0.002, send })
  const { system, orders: service } = eventSystem()
  const broker = httpPush(siteOf({ system, service }, { world, database }))
  const { site, relay } = relays.start(broker, world)
  await emitSteps(site, 'noted', [{ key: '', n: 1 }])
  await until(world, async () => {
    await relays.makeDue()
    relay.wake()
    return isDone()
  })
}

describe('behind a gateway', () => {
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  for (const status of [502, 503]) {
    test(`an outage that a ${status} speaks of kills no event, however long it lasts`, async () => {
      let [tries, isAway] = [0, true]
      let dead: readonly DeadLetter[] = []
      const send: Network['send'] = async (_, { method }) => {
        if (method === 'POST') tries += 1
        return isAway ? page(status) : page(204)
      }

      await tried(send, async () => {
        if (tries >= 20 || dead.length > 0) isAway = false
        dead = await listDead(database)
        return dead.length > 0 || (await waiting(database)) === 0
      })

      assert.deepEqual(dead, [])
    })
  }

  test('an event that brings its consumer down is dead after twelve attempts', async () => {
    let [falls, downFor] = [0, 0]
    const send: Network['send'] = async (_, { method }) => {
      if (downFor > 0) {
        downFor -= 1
        return page(502)
      }
      if (method !== 'POST') return page(405)
      falls += 1
      downFor = 4
      return page(502)
    }

    await tried(send, async () => (await listDead(database)).length > 0 || falls > 50)

    const [dead] = await listDead(database)
    assert.equal(dead?.attempts, 12)
  })
})

describe('a consumer that runs out of time', () => {
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  for (const code of ['HF_DB_TIMEOUT', 'HF_DEADLINE_EXHAUSTED'] as const) {
    /** Tries an event that ends in `code` twenty times, or until it is dead. */
    const triedWhile = async (ready: 200 | 503): Promise<readonly DeadLetter[]> => {
      let tries = 0
      const send: Network['send'] = async (_, { method }) => {
        if (method !== 'POST') return page(ready)
        tries += 1
        return problemReply(new HoldfastError(code, { detail: 'late' }), 'trace')
      }
      await tried(send, async () => tries >= 20 || (await listDead(database)).length > 0)
      return listDead(database)
    }

    test(`${code} kills no event while the database hangs, however long it does`, async () => {
      assert.deepEqual(await triedWhile(503), [])
    })

    test(`${code} of an event that always takes too long ends it after twelve attempts`, async () => {
      const [dead] = await triedWhile(200)

      assert.equal(dead?.attempts, 12)
    })
  }
})

/** What a gateway says of its own, and what a server says that knows nothing of Holdfast. */
function page(status: number): WireResponse {
  return { status, headers: { 'content-type': 'text/html' }, body: new Uint8Array() }
}
