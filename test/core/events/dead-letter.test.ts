/**
 * Tests how an operator inspects, redrives and skips dead letters, and how a dead letter blocks its
 * key.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import {
  listDeadLetters,
  redrive,
  createRelay,
  getDeadLetterDetails,
  skip,
} from '../../../packages/holdfast/src/events/index.ts'
import { engines } from '../../support/databases.ts'
import {
  EDGE,
  Relays,
  numberedSteps,
  recordingBroker,
  sentSteps,
} from '../../support/event-relays.ts'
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

const DEAD_LETTER_FIRST = `update hf.outbox set due_at = 'infinity', attempts = 12, last_error = 'poison'
  where edge = '${EDGE}' and (payload ->> 'n')::int = 1`

const operator = { by: 'ada', reason: 'order was cancelled by phone' }

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  /** Emits three events with one key, dead-letters the first, and returns its ID. */
  const createDeadLetter = async (): Promise<string> => {
    const { system, orders: service } = eventSystem()
    await emitSteps(
      createTestContext({ system, service }, { world: manualWorld(), database }),
      'placed',
      numberedSteps('k', 3),
    )
    await database.query(`delete from hf.outbox where edge <> '${EDGE}'`)
    await database.query(DEAD_LETTER_FIRST)
    const [letter] = await listDeadLetters(database)
    return letter?.id ?? ''
  }

  const audit = async (): Promise<Record<string, unknown>[]> => {
    const { rows } = await database.query<{ reply: string }>(
      `select (response::jsonb - 'edge' - 'id')::text as reply from hf.inbox
       where state = 'dead' and response::jsonb ->> 'edge' = '${EDGE}'`,
    )
    return rows.map(({ reply }): Record<string, unknown> => JSON.parse(reply))
  }

  describe(`dead letters on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('the details of a dead letter include its payload and the number of events that it blocks', async () => {
      const id = await createDeadLetter()

      const [letter] = await getDeadLetterDetails(database, id)

      assert.deepEqual([letter?.payload, letter?.blockedCount], [{ key: 'k', n: 1 }, 2])
      assert.deepEqual(await getDeadLetterDetails(database, 'no such id'), [])
      assert.deepEqual(await getDeadLetterDetails(database, id, 'orders>mail'), [])
    })

    test('K3: skip deletes the dead letter, unblocks its key, and records the operator and reason', async () => {
      const id = await createDeadLetter()
      const world = manualWorld()
      const broker = recordingBroker()
      relays.start(broker, world)

      const count = await skip(database, { id }, operator)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.equal(count, 1)
      assert.deepEqual(sentSteps(broker, EDGE), numberedSteps('k', 3).slice(1))
      assert.deepEqual(await audit(), [
        {
          action: 'skip',
          ...operator,
          key: 'k',
          event: 'orders.placed',
          payload: { key: 'k', n: 1 },
        },
      ])
    })

    test('K1, K3: a redriven event is delivered before the events that it blocked, and each redrive is recorded', async () => {
      const id = await createDeadLetter()
      const world = manualWorld()
      const broker = recordingBroker()

      await redrive(database, { id }, operator)
      await database.query(DEAD_LETTER_FIRST)
      await redrive(database, { id }, operator)
      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(sentSteps(broker, EDGE), numberedSteps('k', 3))
      const records = await audit()
      assert.deepEqual(
        records.map((each) => each['payload']),
        [null, null],
        'the record of a redrive has no payload, because the outbox still holds it',
      )
    })

    test('K2: a key that was blocked for ten days resumes after a redrive or a skip', async () => {
      for (const [decide, error, expected] of [
        [redrive, 'HF_HANDLER_FAILED: TypeError', 3],
        [skip, 'HF_HANDLER_FAILED: TypeError', 2],
        // An expired event may have been consumed by an earlier attempt whose response was lost.
        [redrive, 'HF_EVENT_EXPIRED: 10 days old', 0],
      ] as const) {
        await clear(database)
        const id = await createDeadLetter()
        await database.query(
          `update hf.outbox set created_at = created_at - interval '10 days', last_error = $1 where last_error is not null`,
          [error],
        )
        await database.query(
          `update hf.outbox set created_at = created_at - interval '10 days' where last_error is null`,
        )

        await decide(database, { id }, operator, { blocking: [`${EDGE} orders.placed`] })

        const { rows } = await database.query(`select 1 from hf.outbox where headers ? 'since'`)
        assert.equal(rows.length, expected, error)
      }
    })

    test('K2: forceExpired resets the age of any redriven event', async () => {
      const id = await createDeadLetter()

      await redrive(database, { id }, operator, { blocking: [], forceExpired: true })

      const { rows } = await database.query<{ n: number }>(
        `select (payload ->> 'n')::int as n from hf.outbox where headers ? 'since'`,
      )
      assert.deepEqual(rows, [{ n: 1 }])
    })

    test('only dead letters can be skipped', async () => {
      await createDeadLetter()

      const count = await skip(database, { edge: EDGE }, operator)

      assert.deepEqual([count, await outboxSize(database)], [1, 2])
    })

    test('Q2: a dead letter blocks its key, unless the subscription sets onDeadLetter to skip', async () => {
      for (const onDeadLetter of ['block', 'skip'] as const) {
        await clear(database)
        await createDeadLetter()
        const world = manualWorld()
        const broker = recordingBroker()
        const { system, orders: service } = eventSystem(() => {}, { onDeadLetter })
        const relay = createRelay(
          createTestContext({ system, service }, { world, database }),
          broker,
        )

        relay.start()
        await emitSteps(createTestContext({ system, service }, { world, database }), 'noted', [
          { key: '', n: 9 },
        ])
        await until(world, () => broker.sent.some(({ event }) => event === 'orders.noted'))
        await until(
          world,
          async () => (await outboxSize(database)) === (onDeadLetter === 'block' ? 3 : 1),
        )
        await relay.stop()

        const placed = sentSteps(broker, EDGE).filter(({ n }) => n < 9)
        assert.deepEqual(placed, onDeadLetter === 'block' ? [] : numberedSteps('k', 3).slice(1))
      }
    })
  })
}
