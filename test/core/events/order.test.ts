/**
 * Tests that events stay in order per key despite late commits, failures and concurrent relays.
 *
 * The databases are real and the consumer is a stub. The tests skip delays by updating `due_at`
 * instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { writeEvents } from '../../../packages/holdfast/src/execution/outbox/writer.ts'
import { partitionOf } from '../../../packages/holdfast/src/execution/outbox/partition.ts'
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
  HELD_OPEN_TIMEOUT_MS,
  until,
  outboxSize,
} from '../../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  describe(`order on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('Q2: later events of a key do not overtake a failed message that is outside the fetched batch', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { system, orders: service } = eventSystem()
      const serviceContext = createTestContext({ system, service }, { world, database })
      const [first = '', ...others] = keysInPartitionZero(150)
      const more = others.map((key) => ({ key, n: 1 }))
      await emitSteps(serviceContext, 'placed', [...numberedSteps(first, 2), ...more])
      // Every key has failed once and is due again. The key under test is due last.
      await database.query(
        `update hf.outbox set attempts = 1, last_error = 'x',
           due_at = clock_timestamp() - case when key = $1 then interval '1 s' else interval '1 m' end
         where (payload ->> 'n')::int = 1`,
        [first],
      )

      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(
        sentSteps(broker, EDGE).filter(({ key }) => key === first),
        numberedSteps(first, 2),
      )
    })

    test('with two relays, each partition is sent in order by one relay at a time', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const one = relays.start(broker, world)
      relays.start(broker, world)

      for (let n = 1; n <= 20; n += 1) {
        await emitSteps(
          one.serviceContext,
          'placed',
          ['a', 'b', 'c', 'd', 'e'].map((key) => ({ key, n })),
        )
      }
      await until(world, async () => (await outboxSize(database)) === 0)

      for (const key of ['a', 'b', 'c', 'd', 'e']) {
        assert.deepEqual(
          sentSteps(broker, EDGE).filter((step) => step.key === key),
          numberedSteps(key, 20),
        )
      }
    })

    if (!engine.isConcurrent) return

    test('a row that takes its sequence number early and commits late is delivered', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { serviceContext } = relays.start(broker, world)
      const mayContinue = Promise.withResolvers<void>()
      const inserted = Promise.withResolvers<void>()
      const late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'a', payload: { key: 'a', n: 1 } },
        ])
        inserted.resolve()
        await mayContinue.promise
      })
      await inserted.promise

      await emitSteps(
        serviceContext,
        'placed',
        ['b', 'c', 'd', 'e', 'f'].map((key) => ({ key, n: 1 })),
      )
      await until(world, () => sentSteps(broker, EDGE).length === 5)
      mayContinue.resolve()
      await late
      await until(world, () => sentSteps(broker, EDGE).length === 6)

      assert.deepEqual(sentSteps(broker, EDGE).at(-1), { key: 'a', n: 1 })
    })

    test('X2: a transaction that begins first but emits for a key second is delivered second', async () => {
      const world = manualWorld()
      const broker = recordingBroker()
      const { orders: service, system } = eventSystem()
      const serviceContext = createTestContext({ service, system }, { world, database })

      const begun = Promise.withResolvers<void>()
      const mayContinue = Promise.withResolvers<void>()
      const late = database.transaction({ timeoutMs: HELD_OPEN_TIMEOUT_MS }, async (tx) => {
        // Assigns the transaction ID, and any sequence values that the connection caches.
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'other', payload: { key: 'other', n: 1 } },
        ])
        begun.resolve()
        await mayContinue.promise
        await writeEvents(serviceContext, tx, [
          { event: 'placed', key: 'k', payload: { key: 'k', n: 2 } },
        ])
      })
      await begun.promise
      await emitSteps(serviceContext, 'placed', [{ key: 'k', n: 1 }])
      mayContinue.resolve()
      await late
      relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 0)

      assert.deepEqual(
        sentSteps(broker, EDGE).filter(({ key }) => key === 'k'),
        numberedSteps('k', 2),
      )
    })

    test('each key is delivered in commit order while many writers and the relay run concurrently', async () => {
      const world = manualWorld()
      const sent: { key: string; seq: number }[] = []
      const broker = recordingBroker(async ({ id, edge, key }) => {
        if (edge !== EDGE) return
        const { rows } = await database.query<{ seq: number }>(
          'select seq::int from hf.outbox where id = $1 and edge = $2',
          [id, edge],
        )
        sent.push({ key, seq: rows[0]?.seq ?? -1 })
      })
      const { serviceContext } = relays.start(broker, world)
      const write = async (n: number) => {
        const key = `k${n % 3}`
        await database
          .transaction({ timeoutMs: 20_000, lockTimeoutMs: 20_000 }, async (tx) => {
            await writeEvents(serviceContext, tx, [{ event: 'placed', key, payload: { key, n } }])
            // Some transactions commit slowly. Without the key's lock, others would overtake them.
            await tx.query('select pg_sleep(case when $1 then 0.04 else 0 end)', [n % 5 === 0])
            if (n % 20 === 7) throw new Error('rolled back')
          })
          .catch(() => {})
        serviceContext.wake()
      }

      const writers = Array.from({ length: 6 }, async (_, writer) => {
        for (let n = writer; n < 120; n += 6) await write(n)
      })
      let isWritten = false
      const all = Promise.all(writers).then(() => (isWritten = true))
      await until(world, async () => isWritten && (await outboxSize(database)) === 0)
      await all

      assert.equal(sent.length, 114)
      for (const key of ['k0', 'k1', 'k2']) {
        const seqs = sent.filter((each) => each.key === key).map((each) => each.seq)
        assert.deepEqual(
          seqs,
          seqs.toSorted((a, b) => a - b),
        )
      }
    })
  })
}

/** Returns keys that all belong to partition 0. */
function keysInPartitionZero(count: number): string[] {
  const keys = Array.from({ length: count * 8 }, (_, n) => `p${n}`)
  return keys.filter((key) => partitionOf({ key, id: '' }) === 0).slice(0, count)
}
