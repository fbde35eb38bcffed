/**
 * One kind of event that always fails, and what it does to the other kinds of its edge.
 *
 * Method: as many events of that kind as no reading holds stand before the others. The database is real, and the
 * consumer is a function of the test.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { Broker } from '../../packages/holdfast/src/messaging/broker/broker.ts'
import { listDead } from '../../packages/holdfast/src/messaging/dead-letters/dead-letters.ts'
import { engines } from '../support/databases.ts'
import { EDGE, Relays, recorder } from '../support/event-relays.ts'
import { clear, eventDatabase, manualWorld, until, waiting } from '../support/event-world.ts'

/** Two readings of one partition. */
const FAILING = 1_000

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  /** Writes so many events of a kind into one partition, with the keys `1`, `2`, ... */
  const write = async (event: 'placed' | 'noted', many: number): Promise<void> => {
    await database.query(
      `insert into hf.outbox (edge, part, id, key, body, head)
       select $1, 0, $2 || n, n::text, '{}', jsonb_build_object('event', 'orders.' || $2::text)
       from generate_series(1, $3::int) as n`,
      [EDGE, event, many],
    )
  }

  describe(`epidemic on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    for (const how of ['one by one', 'together'] as const) {
      test(`G4: a kind of event that always fails keeps no other waiting, sent ${how}`, async () => {
        const world = manualWorld({ float: 0.5 })
        let isHealed = false
        const alone = recorder(({ event }) => {
          if (event === 'orders.placed' && !isHealed)
            throw new HoldfastError('HF_EVENT_TOO_NEW', { detail: 'version 2' })
        })
        const deliverAll: Broker['deliverAll'] = async (target, messages, timeoutMs) => {
          for (const each of messages) await alone.deliver(target, each, timeoutMs)
        }
        const broker = how === 'together' ? { ...alone, deliverAll } : alone
        const sent = (event: string): string[] =>
          broker.sent.filter((each) => each.event === event).map(({ key }) => key)
        await write('placed', FAILING)
        await write('noted', FAILING + 10)

        relays.start(broker, world)
        await until(world, () => sent('orders.noted').length === 10)
        const until10s = world.clock.monotonicMs() + 10_000
        await until(world, () => world.clock.monotonicMs() >= until10s)
        const tries = sent('orders.placed').length
        const others = sent('orders.noted')
        isHealed = true
        await relays.makeDue()
        await until(world, () => sent('orders.noted').length === FAILING + 10)

        assert.ok(tries < 100, `${tries} of ${FAILING} were tried`)
        assert.deepEqual(
          others,
          Array.from({ length: 10 }, (_, n) => String(FAILING + n + 1)),
          'and none that stands behind one of them',
        )
        assert.deepEqual(await listDead(database), [])
      })
    }

    test('G2: poison that is always due before the others of its kind does not make an epidemic of it', async () => {
      const world = manualWorld({ float: 0.5 })
      const poison = 12
      const broker = recorder(({ key }) => {
        if (Number(key) <= poison)
          throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'poison' })
      })
      await write('placed', FAILING)

      relays.start(broker, world)
      await until(world, async () => {
        await database.query(
          `update hf.outbox set due_at = clock_timestamp() where due_at > clock_timestamp()`,
        )
        return (await waiting(database)) === poison
      })
    })

    test('G4: a consumer that fails whatever it is given is left in peace, and so is the outbox', async () => {
      const world = manualWorld({ float: 0.5 })
      const broker = recorder(() => {
        throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'TypeError' })
      })
      await write('placed', FAILING)
      await write('noted', 2 * FAILING)

      relays.start(broker, world)
      await until(world, () => world.clock.monotonicMs() >= 10_000)
      const { rows } = await database.query<{ n: number }>(
        'select count(*)::int as n from hf.outbox where error is not null',
      )

      assert.ok(broker.sent.length < 100, `${broker.sent.length} were tried`)
      assert.ok((rows[0]?.n ?? 0) < FAILING + 100, `${rows[0]?.n} were written`)
    })
  })
}
