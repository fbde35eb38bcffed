/**
 * What the relay reads and takes out in one statement, and which partitions travel as one.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import type { Broker } from '../../packages/holdfast/src/messaging/broker/broker.ts'
import { partitionOf } from '../../packages/holdfast/src/outbox/partition.ts'
import { exchange, postpone, type Queued } from '../../packages/holdfast/src/outbox/reader.ts'
import { engines } from '../support/databases.ts'
import { EDGE, recorder, Relays } from '../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  manualWorld,
  until,
  waiting,
} from '../support/event-world.ts'

const ALL = { edge: EDGE, parts: [0, 1, 2, 3] }

/** One key of each partition. */
const keys = [0, 1, 2, 3].map((part) => {
  for (let n = 0; ; n += 1) {
    const key = `k${n}`
    if (partitionOf({ key, id: '' }) === part) return key
  }
})

const idsOf = (messages: readonly Queued[]): string[] => messages.map(({ id }) => id)

/** A broker that carries several as one, and what it carried; `fails` says what it does not. */
const carrier = (fails: (ids: readonly string[]) => boolean = () => false) => {
  const requests: string[][] = []
  const carry = async (ids: string[]): Promise<void> => {
    requests.push(ids)
    if (fails(ids)) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'no' })
  }
  const broker: Broker = {
    ...recorder(),
    deliver: (_, { id }) => carry([id]),
    deliverAll: (_, messages) => carry(messages.map(({ id }) => id)),
  }
  return { broker, requests }
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const relays = new Relays(database)

  /** Writes rows `m0`, `m1`, ... with these keys, in the partitions of their keys. */
  const write = async (keysOfRows: readonly string[], body = '1'): Promise<void> => {
    for (const [n, key] of keysOfRows.entries()) {
      await database.query(
        `insert into hf.outbox (edge, part, id, key, body, head) values ($1, $2, $3, $4, $5, $6)`,
        [EDGE, partitionOf({ key, id: '' }), `m${n}`, key, body, '{"event":"orders.placed"}'],
      )
    }
  }

  /** What an exchange gives. */
  const read = async (delivered: readonly Queued[], limit = 100): Promise<readonly Queued[]> =>
    (await exchange(database, ALL, { limit, skips: [], delivered })).messages

  describe(`exchange on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('what was delivered is taken out, and what comes next is read, over all partitions', async () => {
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
      assert.deepEqual(idsOf(first), idsOf(first).toSorted(), 'in the order of seq')
      assert.equal(await waiting(database), rest.length)
    })

    test('Q5: after a failover, what took the place of a message that was read is not taken for it', async () => {
      await write(['a', 'b'])
      const lost = await read([])
      const [first] = lost
      assert.ok(first)
      // The standby knew neither these rows nor how far the sequence had got.
      await database.query("update hf.outbox set id = 'new ' || id")

      await postpone(database, EDGE, [{ ...first, error: 'no', attempts: 1, delayMs: undefined }])
      const left = await read(lost)

      assert.deepEqual(idsOf(left), ['new m0', 'new m1'])
      assert.deepEqual(
        left.map(({ hasFailed }) => hasFailed),
        [false, false],
      )
    })

    test('a key whose failed message was delivered is free in the same statement', async () => {
      await write(['a', 'a'])
      const [failed] = await read([])
      assert.ok(failed)
      await postpone(database, EDGE, [{ ...failed, error: 'no', attempts: 1, delayMs: 0 }])
      const again = await read([])
      assert.deepEqual(idsOf(again), ['m0'])

      const next = await read(again)

      assert.deepEqual(idsOf(next), ['m1'])
    })

    test('Q2: an event for later passes no failed or redriven one of its key, however little is read', async () => {
      for (const [dueAt, error] of [
        ["clock_timestamp() - interval '1 minute'", "'no'"],
        ["'-infinity'", 'null'],
      ]) {
        // oxlint-disable no-await-in-loop -- one after the other, in one database.
        await clear(database)
        await write(['a', 'a'])
        await database.query(
          `update hf.outbox set due_at = clock_timestamp() - interval '1 hour' where id = 'm0'`,
        )
        await database.query(
          `update hf.outbox set due_at = ${dueAt}, error = ${error} where id = 'm1'`,
        )

        const first = await read([], 1)
        const next = await read(first, 1)

        assert.deepEqual([idsOf(first), idsOf(next)], [['m1'], ['m0']])
        // oxlint-enable no-await-in-loop
      }
    })

    test('a reading holds two megabytes of a partition, and the message that goes beyond', async () => {
      await write(['a', 'a', 'a', 'a', 'a'], JSON.stringify('x'.repeat(900_000)))

      assert.deepEqual(idsOf(await read([])), ['m0', 'm1', 'm2'])
    })

    test('whether that was all is said only where it is certain', async () => {
      const isAll = async (limit: number): Promise<boolean> =>
        (await exchange(database, ALL, { limit, skips: [], delivered: [] })).isAll
      await write(['a', 'a'])

      assert.deepEqual([await isAll(2), await isAll(3)], [false, true])
      await write(['a', 'a', 'a'], JSON.stringify('x'.repeat(900_000)))
      assert.equal(await isAll(100), false, 'there may be more than two megabytes')
      await clear(database)
      await write(['a', 'a'])
      await database.query("update hf.outbox set due_at = 'infinity', error = 'no' where id = 'm0'")
      assert.equal(await isAll(100), false, 'the second waits for the first')
    })

    test('while all is well, all partitions of an edge are sent as one', async () => {
      const { broker, requests } = carrier()
      await write(keys)

      relays.start(broker, manualWorld())
      await until(manualWorld(), async () => (await waiting(database)) === 0)

      assert.deepEqual(requests, [['m0', 'm1', 'm2', 'm3']])
    })

    test('V2: after a failure the partitions go apart, and the failing one holds up no other', async () => {
      const { broker, requests } = carrier((ids) => ids.includes('m2'))
      await write([...keys, ...keys])
      const world = manualWorld()

      relays.start(broker, world)
      await until(world, async () => (await waiting(database)) === 2)

      assert.deepEqual(requests[0], ['m0', 'm1', 'm2', 'm3', 'm4', 'm5', 'm6', 'm7'])
      const apart = new Set(requests.slice(1).map(String))
      assert.deepEqual(
        ['m0,m4', 'm1,m5', 'm2,m6', 'm3,m7'].filter((pair) => !apart.has(pair)),
        [],
      )
    })

    for (const [name, words] of [
      ['whoever wakes the relay while it reads need not wait for a poll', 'lateral'],
      ['nor does who wakes it while it takes out the last', 'delete from hf.outbox'],
    ] as const) {
      test(name, async () => {
        const { broker, requests } = carrier()
        const world = manualWorld()
        let isMeddled = false
        const meddled: Database = {
          ...database,
          queryAll: async (statements) => {
            const rows = await database.queryAll(statements)
            const isMoment = statements.some(
              ({ text, params }) => text.includes(words) && params?.[0] === EDGE,
            )
            if (isMoment && !isMeddled) {
              isMeddled = true
              // Behind the snapshot of the statement, and before the relay has its answer.
              await emit(2)
              await turn()
            }
            return rows
          },
        }
        const { site, relay } = relays.start(broker, world, meddled)
        // As a host does it: it says which edges have something new, and the relay looks at no other.
        const waking = { ...site, wake: (edges?: readonly string[]) => relay.wake(edges) }
        const emit = (n: number): Promise<void> => emitSteps(waking, 'noted', [{ key: '', n }])
        const { clock } = world
        await until(world, () => site.facts.some(({ fact }) => fact === 'lease'))
        const startedMs = clock.monotonicMs()

        await emit(1)
        await until(world, () => requests.length === 2)

        assert.ok(clock.monotonicMs() - startedMs < 400, 'a poll comes after 500 ms')
      })
    }
  })
}
