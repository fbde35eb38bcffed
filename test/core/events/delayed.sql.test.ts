/**
 * Tests delayed events: `emit.placed(order, { delay })`.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { engines } from '../../support/databases.ts'
import { EDGE, Relays, recordingBroker, sentSteps } from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  manualWorld,
  until,
  outboxSize,
} from '../../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /** Returns the number of minutes until each row is due, rounded. */
  const minutes = async (): Promise<(number | null)[]> => {
    const { rows } = await database.query<{ minutes: number | null }>(
      `select round(extract(epoch from due_at - clock_timestamp()) / 60)::int as minutes
       from hf.outbox where edge = '${EDGE}' order by seq`,
    )
    return rows.map((row) => row.minutes)
  }

  describe(`delayed events on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('a delay counts from the commit, on the database clock', async () => {
      const { serviceContext } = relays.start(recordingBroker(), manualWorld())

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }], { delay: '5m' })

      assert.deepEqual(await minutes(), [5])
    })

    test('a delay can be years, and a number of milliseconds', async () => {
      const { serviceContext } = relays.start(recordingBroker(), manualWorld())

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }], { delay: 2e6 * 60_000 })

      assert.deepEqual(await minutes(), [2e6])
    })

    test('a time in the past is due immediately, and a time too far ahead is rejected', async () => {
      const world = manualWorld()
      const { serviceContext } = relays.start(recordingBroker(), world)
      const at = (ms: number) => ({ delay: new Date(world.clock.wallMs() + ms) })

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }], at(-1_000))
      await until(world, async () => (await outboxSize(database)) === 0)

      await assert.rejects(
        emitSteps(serviceContext, 'placed', [{ key: 'a', n: 2 }], at(9_000 * 366 * 86_400_000)),
        (error) => isHoldfastError(error, 'HF_EVENT_INVALID') && /year 10000/.test(error.detail),
      )
      assert.equal(await outboxSize(database), 0)
    })

    test('a delayed event does not block its key, and is delivered when it is due', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)

      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }], { delay: '1h' })
      await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 2 }])
      await until(world, async () => (await outboxSize(database)) === 2)
      const early = sentSteps(broker, EDGE)
      await relays.makeDue()
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(early, [{ key: 'a', n: 2 }])
      assert.deepEqual(sentSteps(broker, EDGE), [
        { key: 'a', n: 2 },
        { key: 'a', n: 1 },
      ])
    })

    test('the lag of a delayed event excludes its delay', async () => {
      const world = manualWorld()
      const { serviceContext } = relays.start(recordingBroker(), world)
      await emitSteps(serviceContext, 'noted', [{ key: '', n: 1 }], { delay: '1h' })
      await database.query(
        `update hf.outbox set created_at = created_at - interval '1 hour', due_at = clock_timestamp()`,
      )

      await until(world, async () => (await outboxSize(database)) === 0)

      const delivered = serviceContext.telemetry.find((each) => each.type === 'event.delivered')
      assert.ok(delivered?.type === 'event.delivered' && delivered.lagMs < 600_000)
    })
  })
}
