/**
 * Tests the breaker of an edge's flows: a type that always fails must not delay the other types
 * on its edge.
 *
 * The failing events come first in the outbox, and there are more of them than one fetch returns.
 * The database is real and the consumer is a stub.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import type { Broker } from '../../../packages/holdfast/src/events/broker/broker.ts'
import { listDeadLetters } from '../../../packages/holdfast/src/events/dead-letters/dead-letters.ts'
import { engines } from '../../support/databases.ts'
import { EDGE, Relays, recordingBroker } from '../../support/event-relays.ts'
import { clear, eventDatabase, manualWorld, until, outboxSize } from '../../support/event-world.ts'

/** Enough events for two fetches from one partition. */
const FAILING = 1_000

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  /** Inserts `count` events of one type into one partition, with the keys `1`, `2`, and so on. */
  const write = async (event: 'placed' | 'noted', count: number): Promise<void> => {
    await database.query(
      `insert into hf.outbox (edge, partition, id, key, payload, headers)
       select $1, 0, $2 || n, n::text, '{}', jsonb_build_object('event', 'orders.' || $2::text)
       from generate_series(1, $3::int) as n`,
      [EDGE, event, count],
    )
  }

  const readVersions = async (): Promise<string[]> => {
    const text = `select concat(id, '/', xmin) as version from hf.outbox`
    return (await database.query<{ version: string }>(text)).rows.map(({ version }) => version)
  }

  describe(`flow breaker on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    for (const how of ['one by one', 'together'] as const) {
      test(`V4: an event type that always fails does not delay other types when sent ${how}`, async () => {
        const world = manualWorld({ float: 0.5 })
        let isFixed = false
        const singleBroker = recordingBroker(({ event }) => {
          if (event === 'orders.placed' && !isFixed)
            throw new HoldfastError('HF_EVENT_VERSION_UNSUPPORTED', { detail: 'version 2' })
        })
        const deliverAll: Broker['deliverAll'] = async (target, messages, timeoutMs) => {
          for (const each of messages) await singleBroker.deliver(target, each, timeoutMs)
        }
        const broker = how === 'together' ? { ...singleBroker, deliverAll } : singleBroker
        const sent = (event: string): string[] =>
          broker.sent.filter((each) => each.event === event).map(({ key }) => key)
        await write('placed', FAILING)
        await write('noted', FAILING + 10)

        relays.start(broker, world)
        await until(world, () => sent('orders.noted').length === 10)
        const until10s = world.clock.monotonicMs() + 10_000
        await until(world, () => world.clock.monotonicMs() >= until10s)
        const attempts = sent('orders.placed').length
        const others = sent('orders.noted')
        isFixed = true
        await relays.makeDue()
        await until(world, () => sent('orders.noted').length === FAILING + 10)

        assert.ok(attempts < 100, `${attempts} of ${FAILING} were tried`)
        assert.deepEqual(
          others,
          Array.from({ length: 10 }, (_, n) => String(FAILING + n + 1)),
          'no event overtakes a failing event with the same key',
        )
        assert.deepEqual(await listDeadLetters(database), [])
      })
    }

    test('G2: poison messages that are always due first do not pause their whole event type', async () => {
      const world = manualWorld({ float: 0.5 })
      const poison = 12
      const broker = recordingBroker(({ key }) => {
        if (Number(key) <= poison)
          throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'poison' })
      })
      await write('placed', FAILING)

      relays.start(broker, world)
      await until(world, async () => {
        await database.query(
          `update hf.outbox set due_at = clock_timestamp() where due_at > clock_timestamp()`,
        )
        return (await outboxSize(database)) === poison
      })
    })

    test('G4: a consumer that fails every event causes few deliveries, and each event is deferred once', async () => {
      const world = manualWorld({ float: 0.5 })
      const broker = recordingBroker(() => {
        throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'TypeError' })
      })
      await write('placed', FAILING)
      await write('noted', 2 * FAILING)

      relays.start(broker, world)
      await until(world, () => world.clock.monotonicMs() >= 10_000)
      const before = await readVersions()
      await until(world, () => world.clock.monotonicMs() >= 20_000)
      const written = (await readVersions()).filter((each) => !before.includes(each))

      assert.ok(broker.sent.length < 200, `${broker.sent.length} were tried in 20 seconds`)
      assert.ok(written.length < 100, `${written.length} were written again`)
    })
  })
}
