/**
 * Tests how an operator inspects, redrives and skips dead letters, and how a dead letter blocks its
 * key.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import {
  countEvents,
  groupEventErrors,
} from '../../../../src/core/operate/overview/subscription-sample.ts'
import { HoldfastError } from '../../../../src/core/base/errors/error.ts'
import {
  getDeadLetterDetails,
  listDeadLetters,
  redrive,
  skip,
} from '../../../../src/core/events/dead-letters.ts'
import { engines } from '../../../support/databases.ts'
import {
  DEAD,
  EDGE,
  queueOutbox,
  Relays,
  numberedSteps,
  recordingBroker,
  sentSteps,
} from '../../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
  until,
  outboxSize,
} from '../../../support/event-world.ts'

const operator = { by: 'ada', reason: 'order was cancelled by phone' }

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /** Emits three events with one key, dead-letters the first, and returns its ID. */
  const createDeadLetter = async (release = DEAD): Promise<string> => {
    const { system, orders: service } = eventSystem()
    await emitSteps(
      createTestContext({ system, service }, { world: manualWorld(), database }),
      'placed',
      numberedSteps('k', 3),
    )
    await database.query(`delete from hf.outbox where edge <> '${EDGE}'`)
    await queueOutbox(database, release)
    const { rows } = await database.query<{ id: string }>(
      'select event_id as id from hf.waiting_event order by seq',
    )
    return rows[0]?.id ?? ''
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

    test('the overview counts a dead letter and the events that it blocks under its subscription', async () => {
      await createDeadLetter()
      const name = `${EDGE.split('>')[1]}<orders.placed`

      const counts = (await countEvents(database)).filter(({ count }) => count > 0)

      assert.deepEqual(
        counts.map((each) => `${each.name} ${each.state} ${each.count}`).toSorted(),
        [`${name} failed 1`, `${name} scheduled 2`],
      )
      assert.partialDeepStrictEqual(await groupEventErrors(database), [{ name, failed: 1 }])
    })

    test('the details of a dead letter include its payload and the number of events that it blocks', async () => {
      const id = await createDeadLetter()

      const [letter] = await getDeadLetterDetails(database, id)

      assert.deepEqual([letter?.payload, letter?.blockedCount], [{ key: 'k', n: 1 }, 2])
      assert.deepEqual(await getDeadLetterDetails(database, 'no such id'), [])
      assert.deepEqual(await getDeadLetterDetails(database, id, 'orders>mail'), [])
    })

    test('decisions-are-recorded-atomically: skip deletes the dead letter, unblocks its key, and records the operator and reason', async () => {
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
          event: 'orders.placed',
        },
      ])
    })

    test('redrive-keeps-key-order, decisions-are-recorded-atomically: a redriven event is delivered before the events that it blocked, and each redrive is recorded', async () => {
      const id = await createDeadLetter()
      const world = manualWorld()
      const broker = recordingBroker()

      await redrive(database, { id }, operator)
      await database.query(
        `update hf.waiting_event set status = 'parked', error = 'again', wake_at = null where event_id = $1`,
        [id],
      )
      await redrive(database, { id }, operator)
      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(sentSteps(broker, EDGE), numberedSteps('k', 3))
      const record = { action: 'redrive', ...operator, event: 'orders.placed' }
      assert.deepEqual(await audit(), [record, record])
    })

    test('expired-redrive-needs-no-effect: a key that was blocked for ten days resumes after a redrive or a skip', async () => {
      for (const [decide, code, expected] of [
        [redrive, 'HF_HANDLER_FAILED', 3],
        [skip, 'HF_HANDLER_FAILED', 2],
        // An expired event may have been consumed by an earlier attempt whose response was lost.
        [redrive, 'HF_EVENT_EXPIRED', 0],
      ] as const) {
        await clear(database)
        const id = await createDeadLetter({ ...DEAD, code, error: `${code}: no order` })
        await database.query(
          `update hf.waiting_event set enqueued_at = enqueued_at - interval '10 days'`,
        )

        await decide(database, { id }, operator)

        const { rows } = await database.query(
          `select 1 from hf.waiting_event where headers ? 'since'`,
        )
        assert.equal(rows.length, expected, code)
      }
    })

    test('expired-redrive-needs-no-effect: forceExpired resets the age of any redriven event', async () => {
      const id = await createDeadLetter({ ...DEAD, error: 'HF_EVENT_EXPIRED: 10 days old' })

      await redrive(database, { id }, operator, { forceExpired: true })

      const { rows } = await database.query<{ n: number }>(
        `select (payload ->> 'n')::int as n from hf.waiting_event where headers ? 'since'`,
      )
      assert.deepEqual(rows, [{ n: 1 }])
    })

    test('a failing event can be skipped, but not the events behind it', async () => {
      await createDeadLetter({ ...DEAD, status: 'scheduled', due: { inMs: 60_000 } })

      const count = await skip(database, { edge: EDGE }, operator)

      assert.deepEqual([count, await outboxSize(database)], [1, 2])
    })

    for (const onDeadLetter of ['block', 'skip'] as const) {
      test(`a dead letter ${onDeadLetter === 'block' ? 'holds' : 'gives up'} its key when onDeadLetter is ${onDeadLetter}`, async () => {
        const world = manualWorld()
        const broker = recordingBroker(({ edge }) => {
          if (edge === EDGE && sentSteps(broker, EDGE).length === 1)
            throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'no' })
        })
        const { serviceContext } = relays.start(broker, world, database, {
          onDeadLetter,
          retry: [],
        })
        const steps = numberedSteps('k', 3)

        await emitSteps(serviceContext, 'placed', steps.slice(0, 2))
        await until(world, async () => (await listDeadLetters(database)).length === 1)
        await emitSteps(serviceContext, 'placed', steps.slice(2))
        const endMs = world.clock.monotonicMs() + 3_000
        await until(world, () => world.clock.monotonicMs() > endMs)

        assert.deepEqual(
          sentSteps(broker, EDGE),
          onDeadLetter === 'block' ? steps.slice(0, 1) : steps,
        )
        assert.equal(await outboxSize(database), onDeadLetter === 'block' ? 3 : 1)
      })
    }
  })
}
