/**
 * Tests the statement that deletes delivered rows and fetches the next ones, and how partitions
 * share a request.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { Database } from '../../../src/core/db/database.ts'
import type { Broker } from '../../../src/core/events/transport/broker.ts'
import { partitionOf } from '../../../src/core/events/outbox/partition.ts'
import { deleteAndFetch, type OutboxRow } from '../../../src/core/events/outbox/reader.ts'
import { moveToQueue } from '../../../src/core/events/outbox/waiting.ts'
import { engines } from '../../support/databases.ts'
import { DEAD, EDGE, queueOutbox, recordingBroker, Relays } from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  manualWorld,
  until,
  outboxSize,
} from '../../support/event-world.ts'

const ALL = { edge: EDGE, partitions: [0, 1, 2, 3] }

/** One key for each partition. */
const keys = [0, 1, 2, 3].map((index) => {
  for (let n = 0; ; n += 1) {
    const key = `k${n}`
    if (partitionOf({ key, id: '' }) === index) return key
  }
})

const idsOf = (messages: readonly OutboxRow[]): string[] => messages.map(({ id }) => id)

/**
 * Creates a broker that records each request. `fails` selects the requests that fail, without an answer
 * for each event.
 */
const createBatchBroker = (fails: (ids: readonly string[]) => boolean = () => false) => {
  const requests: string[][] = []
  const send = async (ids: string[]): Promise<void> => {
    requests.push(ids)
    if (fails(ids)) throw new Error('no')
  }
  const broker: Broker = {
    ...recordingBroker(),
    deliver: (_, { id }) => send([id]),
    deliverAll: (_, messages) => send(messages.map(({ id }) => id)),
  }
  return { broker, requests }
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /** Inserts rows `m0`, `m1`, and so on with these keys, each in the partition of its key. */
  const write = async (keysOfRows: readonly string[], body = '1'): Promise<void> => {
    for (const [n, key] of keysOfRows.entries()) {
      await database.query(
        `insert into hf.outbox (edge, partition, id, key, payload, headers) values ($1, $2, $3, $4, $5, $6)`,
        [EDGE, partitionOf({ key, id: '' }), `m${n}`, key, body, '{"event":"orders.placed"}'],
      )
    }
  }

  /** Deletes the delivered rows and returns the next ones. */
  const read = async (
    delivered: readonly OutboxRow[],
    limit = 100,
  ): Promise<readonly OutboxRow[]> =>
    (await deleteAndFetch(database, ALL, { limit, delivered })).messages

  const isCompleteWith = async (limit: number): Promise<boolean> =>
    (await deleteAndFetch(database, ALL, { limit, delivered: [] })).isComplete

  describe(`delete and fetch on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('delivered rows are deleted and the next rows are fetched, across all partitions', async () => {
      await write(['a', 'b', 'c', 'd', 'e', 'f'])
      const first = await read([], 1)

      const second = await read(first, 1)
      const rest = await read(second)

      assert.deepEqual([...first, ...second, ...rest].map(({ id }) => id).toSorted(), [
        'm0',
        'm1',
        'm2',
        'm3',
        'm4',
        'm5',
      ])
      assert.deepEqual(idsOf(first), idsOf(first).toSorted(), 'rows are ordered by seq')
      assert.equal(await outboxSize(database), rest.length)
    })

    test('outcome-reaches-only-its-row: after a failover, a new row that reuses a sequence number is not mistaken for the fetched one', async () => {
      await write(['a', 'b'])
      const lost = await read([])
      const [first] = lost
      assert.ok(first)
      // The standby had received neither these rows nor the sequence's latest value.
      await database.query("update hf.outbox set id = 'new ' || id")

      await moveToQueue(database, EDGE, [first], [{ event: first, release: DEAD }])
      const left = await read(lost)

      assert.deepEqual(idsOf(left), ['new m0', 'new m1'])
      assert.equal(await outboxSize(database), 2)
    })

    test('fetch-also-reports-waiting-events: a row is blocked, even if it was delayed, while an event holds its key', async () => {
      await write(['held', 'skipped'])
      await queueOutbox(database, DEAD)
      await database.query(
        `update hf.waiting_event set status = 'failed' where ordering_key = 'skipped'`,
      )
      await write(['held', 'held', 'skipped', 'free'])
      await database.query(
        `update hf.outbox set due_at = now() - interval '1 hour' where id = 'm0'`,
      )

      assert.deepEqual(
        (await read([])).map(({ isBlocked }) => isBlocked),
        [true, true, false, false],
      )
    })

    test('a fetch returns up to 2 MB per partition, plus the message that crosses the limit', async () => {
      await write(['a', 'a', 'a', 'a', 'a'], JSON.stringify('x'.repeat(900_000)))

      assert.deepEqual(idsOf(await read([])), ['m0', 'm1', 'm2'])
    })

    test('a fetch reports isComplete only when it is certain that no rows remain', async () => {
      await write(['a', 'a'])

      assert.deepEqual([await isCompleteWith(2), await isCompleteWith(3)], [false, true])
      await write(['a', 'a', 'a'], JSON.stringify('x'.repeat(900_000)))
      assert.equal(await isCompleteWith(100), false, 'there may be more than two megabytes')
    })

    test('without failures, all partitions of an edge are sent in one request', async () => {
      const { broker, requests } = createBatchBroker()
      await write(keys)

      relays.start(broker, manualWorld())
      await until(manualWorld(), async () => (await outboxSize(database)) === 0)

      assert.deepEqual(requests, [['m0', 'm1', 'm2', 'm3']])
    })

    test('only-attributable-errors-count: after a request fails as a whole, only the event that also fails alone is charged', async () => {
      const { broker, requests } = createBatchBroker((ids) => ids.includes('m2'))
      await write([...keys, ...keys])
      const world = manualWorld()

      const { serviceContext } = relays.start(broker, world)
      await until(world, async () => (await outboxSize(database)) === 2)
      await relays.stop()
      const { rows } = await database.query(
        'select event_id, failures > 0 as charged from hf.waiting_event order by seq',
      )

      assert.deepEqual(requests[0], ['m0', 'm1', 'm2', 'm3', 'm4', 'm5', 'm6', 'm7'])
      assert.deepEqual(rows, [
        { event_id: 'm2', charged: true },
        { event_id: 'm6', charged: false },
      ])
      assert.ok(
        serviceContext.telemetry.every(
          (each) => each.type !== 'event.delivered' || each.attempts === 1,
        ),
      )
    })

    for (const [name, sqlFragment] of [
      ['a wakeup during a fetch does not wait for the next poll', 'isBlocked'],
      ['a wakeup during the final delete does not wait for the next poll', 'delete from hf.outbox'],
    ] as const) {
      test(name, async () => {
        const { broker, requests } = createBatchBroker()
        const world = manualWorld()
        let hasEmitted = false
        const intercepted: Database = {
          ...database,
          queryAll: async (statements) => {
            const rows = await database.queryAll(statements)
            const isMatch = statements.some(
              ({ text, params }) => text.includes(sqlFragment) && params?.flat().includes(EDGE),
            )
            if (isMatch && !hasEmitted) {
              hasEmitted = true
              // Emit after the statement's snapshot, but before the relay receives the result.
              await emit(2)
              await turn()
            }
            return rows
          },
        }
        const { serviceContext, relay } = relays.start(broker, world, intercepted)
        // Like a host, name the edges that have new events, so that the relay polls no other edge.
        const wakingContext = {
          ...serviceContext,
          wake: (edges?: readonly string[]) => relay.wake(edges),
        }
        const emit = (n: number): Promise<void> =>
          emitSteps(wakingContext, 'noted', [{ key: '', n }])
        const { clock } = world
        await until(world, () => serviceContext.telemetry.some(({ type }) => type === 'lease'))
        const startedMs = clock.monotonicMs()

        await emit(1)
        await until(world, () => requests.length === 2)

        assert.ok(
          clock.monotonicMs() - startedMs < 400,
          'the event was sent before the poll at 500 ms',
        )
      })
    }
  })
}
