/**
 * A system gives up its broker: what a consumer had parked while the broker brought it is still its own.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpPush, relay } from '../../packages/holdfast/src/messaging/index.ts'
import { server } from '../../packages/holdfast/src/host/service-server.ts'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { Parking } from '../../packages/holdfast/src/messaging/broker/parking.ts'
import { partitionOf } from '../../packages/holdfast/src/outbox/partition.ts'
import { messageOf } from '../support/broker-rig.ts'
import { pglite } from '../support/databases.ts'
import {
  eventDatabase,
  eventSystem,
  incoming,
  manualWorld,
  siteOf,
  until,
  waiting,
} from '../support/event-world.ts'

/** Longer than the longest pause between two rounds of the upkeep. */
const ROUND_MS = 1_200_000

for (const name of ['inventory', 'mail']) {
  test(`what ${name} had parked is delivered after the broker is gone`, async () => {
    await using connections = await pglite.fresh()
    const database = await eventDatabase(connections)
    const { system } = eventSystem()
    const service = system.services.find((each) => each.name === name)
    assert.ok(service !== undefined)
    const world = manualWorld({
      send: async (origin, { headers, body }) =>
        origin === `http://${name}`
          ? inbox.handle(incoming(body ?? '', headers))
          : { status: 204, headers: {}, body: new Uint8Array() },
    })
    const site = siteOf({ system, service }, { world, database })
    const inbox = server(site)
    const edge = `orders>${name}`
    const message = {
      ...messageOf(1, 'a'),
      edge,
      time: new Date(world.clock.wallMs()).toISOString(),
    }
    const failure = new HoldfastError('HF_HANDLER_FAILED', { detail: 'not ready' })
    await new Parking(site, { edge, part: partitionOf(message) }, []).park(message, failure)
    await database.query(`update hf.outbox set at = at - interval '2 minutes'`)
    const carrying = relay(site, httpPush(site))

    carrying.start()
    world.advance(ROUND_MS)
    await until(world, async () => (await waiting(database)) === 0)
    await carrying.stop()

    const consumed = site.facts.filter(({ fact }) => fact === 'consumed')
    assert.equal(consumed.length, 1)
    assert.ok(!site.facts.some(({ fact }) => fact === 'failed'), 'nothing is called stranded')
  })
}
