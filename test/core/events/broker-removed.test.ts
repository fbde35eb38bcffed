/**
 * Tests that a consumer still delivers its waiting events after the system stops using a broker.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { enqueueReceived } from '../../../src/core/events/outbox/waiting.ts'
import { createMessage } from '../../support/broker-rig.ts'
import { pglite } from '../../support/databases.ts'
import {
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  createTestContext,
  until,
  outboxSize,
} from '../../support/event-world.ts'
import { createServiceRelay, createServiceServer } from '../../support/service-server.ts'

/** Longer than the maximum interval between two maintenance runs. */
const MAINTENANCE_INTERVAL_MS = 1_200_000

for (const name of ['inventory', 'mail']) {
  test(`events that wait at ${name} are delivered after the broker is removed`, async () => {
    await using connections = await pglite.fresh()
    const database = await eventDatabase(connections)
    const { system } = eventSystem()
    const service = system.services.find((each) => each.name === name)
    assert.ok(service !== undefined)
    const world = manualWorld({
      send: async (origin, { headers, body }) =>
        origin === `http://${name}`
          ? inbox.handle(incomingRequest(body ?? '', headers))
          : { status: 204, headers: {}, body: new Uint8Array() },
    })
    const serviceContext = createTestContext({ system, service }, { world, database })
    const inbox = createServiceServer(serviceContext)
    const { id, key, payload, event, traceparent } = createMessage(1, 'a')
    const headers = { event, traceparent, time: new Date(world.clock.wallMs()).toISOString() }
    const received = { id, key, payload, headers, bytes: 20, ageMs: 120_000 }
    await enqueueReceived(database, `orders>${name}`, [received], [])
    const relay = createServiceRelay(serviceContext, httpPush(serviceContext))

    relay.start()
    world.advance(MAINTENANCE_INTERVAL_MS)
    await until(world, async () => (await outboxSize(database)) === 0)
    await relay.stop()

    const consumed = serviceContext.telemetry.filter(({ type }) => type === 'event.consumed')
    assert.equal(consumed.length, 1)
    assert.ok(
      !serviceContext.telemetry.some(({ type }) => type === 'error'),
      'no event is reported as orphaned',
    )
  })
}
