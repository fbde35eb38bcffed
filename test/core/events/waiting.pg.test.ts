/**
 * Tests the invariants of `core/events/outbox/waiting.ts` on PostgreSQL, including the races between its
 * writers. The first letter of an event's ID is its key.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, beforeEach, describe, test } from 'node:test'
import type { Database } from '../../../src/core/db/database.ts'
import { redrive, skip } from '../../../src/core/events/dead-letters.ts'
import {
  enqueueReceived,
  findWaiting,
  settle,
  takeAlong,
} from '../../../src/core/events/outbox/waiting.ts'
import type { StoredEvent } from '../../../src/core/events/outbox/stored-event.ts'
import type { Release } from '../../../src/core/queue/transitions.ts'
import { postgres } from '../../support/databases.ts'
import { claimEvent, DEAD, EDGE, queueOutbox, storedEvent } from '../../support/event-relays.ts'
import { clear, eventDatabase, outboxSize } from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'

type Writer = (database: Database) => Promise<unknown>

const database = await eventDatabase(await postgres.fresh('core'))
after(() => database.close())

const OPERATOR = { by: 'ada', reason: 'checked' }
const SKIPPED: Release = { ...DEAD, status: 'failed' }

const eventOf = (id: string): StoredEvent => storedEvent(id, id.slice(0, 1))

/** Adds events as a broker's reader does. With `release`, the first one has been tried. */
function enqueue(target: Database, ids: string, release?: Release): Promise<void> {
  const events = ids.split(' ').map(eventOf)
  const endings = release ? events.slice(0, 1).map((event) => ({ event, release })) : []
  return enqueueReceived(target, EDGE, events, endings)
}

async function writeOutbox(ids: string): Promise<void> {
  await database.query(
    `insert into hf.outbox (edge, partition, id, key, payload) select $1, 0, id, left(id, 1), '1' from unnest($2::text[]) as id`,
    [EDGE, ids.split(' ')],
  )
}

async function readQueue(): Promise<string> {
  const { rows } = await database.query<{ line: string }>(
    `select event_id || ' ' || status as line from hf.waiting_event order by seq`,
  )
  return rows.map(({ line }) => line).join(', ')
}

/** Runs `first`, and commits it only when `second` waits for a lock or has ended. */
async function race(first: Writer, second: Writer): Promise<void> {
  const outsideTransaction = AsyncLocalStorage.snapshot()
  let running: Promise<unknown> | undefined
  await database.transaction({ timeoutMs: 30_000 }, async (tx) => {
    await first({
      ...database,
      query: (text, params) => tx.query(text, params),
      queryAll: (statements) => tx.queryAll(statements),
      transaction: (_, work) => work(tx),
    })
    let hasEnded = false
    running = outsideTransaction(() => second(database)).finally(() => (hasEnded = true))
    const isSettled = async (): Promise<boolean> =>
      hasEnded || (await database.query('select from pg_locks where not granted')).rowCount > 0
    await eventually(() => outsideTransaction(isSettled))
  })
  await running
}

/** Returns a writer that changes a row without the lock of its edge, as a lease renewal or an erasure does. */
const touch =
  (table: string, condition: string): Writer =>
  (target) =>
    target.queryAll([{ text: `update hf.${table} set payload = '2' where ${condition}` }])

/** Each of these prepares an event that holds the key `a`, and returns the writer that frees the key. */
const ENDERS: Record<string, (id: string) => Promise<Writer>> = {
  async 'a delivery'(id) {
    await enqueue(database, id)
    const item = await claimEvent(database, id)
    return (target) => settle(target, item, [item.event], [])
  },
  async 'an operator'(id) {
    await enqueue(database, id, DEAD)
    return (target) => skip(target, { id }, OPERATOR)
  },
}

/** Each of these returns a writer that adds `a1`. */
const ADDERS: Record<string, () => Promise<Writer>> = {
  async 'a move from the outbox'() {
    await writeOutbox('a1')
    return (target) => queueOutbox(target)
  },
  'an event from a broker': async () => (target) => enqueue(target, 'a1'),
  async 'a redrive'() {
    await enqueue(database, 'a1', SKIPPED)
    return (target) => redrive(target, { id: 'a1' })
  },
}

describe('waiting events', () => {
  beforeEach(() => clear(database))

  test('only-first-event-is-unblocked: only the first event of a key is unblocked, and a skipped dead letter does not count', async () => {
    await enqueue(database, 'a1 a2 b1 a3', SKIPPED)
    await enqueue(database, 'c1 b2 c2', DEAD)
    await enqueueReceived(database, EDGE, [storedEvent('x', ''), storedEvent('y', '')], [])

    assert.equal(
      await readQueue(),
      'a1 failed, a2 ready, b1 ready, a3 blocked, c1 parked, b2 blocked, c2 blocked, x ready, y ready',
    )
  })

  test('only-first-event-is-unblocked: redriven dead letters that gave up their place go behind the waiting events, in order', async () => {
    await enqueue(database, 'a1', SKIPPED)
    await enqueue(database, 'b1', SKIPPED)
    await enqueue(database, 'b2', SKIPPED)
    await enqueue(database, 'a2 a3', DEAD)

    await redrive(database)

    assert.equal(await readQueue(), 'a2 ready, a3 blocked, a1 blocked, b1 ready, b2 blocked')
  })

  test('only-first-event-is-unblocked: a worker that has lost its lease neither releases the event nor unblocks a second one', async () => {
    await enqueue(database, 'a1 a2 a3')
    const stale = await claimEvent(database, 'a1')
    const current = await claimEvent(database, 'a1', 'another')

    await settle(database, stale, [], [{ event: stale.event, release: SKIPPED }])
    assert.equal(await readQueue(), 'a1 running, a2 blocked, a3 blocked')
    await race(
      (target) => settle(target, current, [current.event], []),
      (target) => settle(target, stale, [stale.event], []),
    )

    assert.equal(await readQueue(), 'a2 ready, a3 blocked')
  })

  for (const [adder, prepareAdd] of Object.entries(ADDERS)) {
    for (const [ender, prepareEnd] of Object.entries(ENDERS)) {
      test(`adding-events-locks-the-edge: ${adder} is not blocked behind an event that ${ender} removes meanwhile`, async () => {
        for (const addsFirst of [true, false]) {
          await clear(database)
          const [add, end] = [await prepareAdd(), await prepareEnd('a0')]

          await (addsFirst ? race(add, end) : race(end, add))

          assert.equal(await readQueue(), 'a1 ready', `adds first: ${addsFirst}`)
        }
      })
    }

    test(`adding-events-locks-the-edge: ${adder} is blocked behind an event that enters meanwhile`, async () => {
      await race((target) => enqueue(target, 'a0'), await prepareAdd())

      assert.equal(await readQueue(), 'a0 ready, a1 blocked')
    })
  }

  for (const [ender, prepareEnd] of Object.entries(ENDERS)) {
    for (const id of ['a1', 'a2']) {
      test(`only-first-event-is-unblocked: ${ender} removes a1 and unblocks a2 although ${id} is updated meanwhile`, async () => {
        const end = await prepareEnd('a1')
        await enqueue(database, 'a2 a3')

        await race(touch('waiting_event', `event_id = '${id}'`), end)

        assert.equal(await readQueue(), 'a2 ready, a3 blocked')
      })
    }
  }

  test('only-first-event-is-unblocked: an operator changes no event that a worker claims meanwhile', async () => {
    for (const decide of [skip, redrive]) {
      await clear(database)
      await enqueue(database, 'a1 a2', { status: 'ready', error: 'no' })

      await race(
        (target) => claimEvent(target, 'a1'),
        (target) => decide(target, {}, OPERATOR),
      )

      assert.equal(await readQueue(), 'a1 running, a2 blocked')
    }
  })

  test('events-enter-in-key-order: an outbox row that is updated during a move is not left behind', async () => {
    await writeOutbox('a1 a2')

    await race(touch('outbox', `id = 'a1'`), (target) => queueOutbox(target))

    assert.deepEqual([await readQueue(), await outboxSize(database)], ['a1 ready, a2 blocked', 2])
  })

  test('events-enter-the-queue-once: a redelivered event does not enter twice, nor change the one that waits', async () => {
    await race(
      (target) => enqueue(target, 'a1 a1 a2'),
      (target) => enqueue(target, 'a1 a2 a3', SKIPPED),
    )

    assert.equal(await readQueue(), 'a1 ready, a2 blocked, a3 blocked')
  })

  test('events-enter-the-queue-once: an event does not enter again while or after an operator skips it', async () => {
    await enqueue(database, 'a1', DEAD)

    await race(
      (target) => skip(target, {}, OPERATOR),
      (target) => enqueue(target, 'a1'),
    )

    assert.equal(await readQueue(), '')
    await enqueue(database, 'b1', SKIPPED)
    await enqueue(database, 'c1')
    const found = await findWaiting(database, EDGE, 'a1 a2 b1 b2 c2'.split(' ').map(eventOf))
    assert.deepEqual(
      [...(found ?? [])].map(({ id }) => id),
      ['a1', 'b1', 'c2'],
    )
  })

  for (const [obstacle, change, room, expected] of [
    ['the number of events', 'version = 1', { events: 3, bytes: 100 }, 'b1 a2 b2'],
    ['a large event', `headers = '{"bytes":100}'`, { events: 9, bytes: 100 }, 'b1 a2 b2'],
    [
      'an account that crashes have stopped',
      `account = 'evil'`,
      { events: 9, bytes: 100 },
      'b1 a2 b2 b3',
    ],
  ] as const) {
    test(`a request that is limited by ${obstacle} takes no event beyond a gap`, async () => {
      await enqueue(database, 'x y z')
      await database.query(
        `update hf.waiting_event set account = 'evil', status = 'parked', crashes = 6`,
      )
      await enqueue(database, 'a1 b1 a2 b2 a3 b3 a4')
      await database.query(`update hf.waiting_event set account = 'other' where event_id = 'a2'`)
      await database.query(`update hf.waiting_event set ${change} where event_id = 'a3'`)
      await database.query(`update hf.waiting_event set wake_at = now() where event_id = 'b1'`)

      const taken = await takeAlong(database, await claimEvent(database, 'a1'), room)

      assert.equal(taken.map(({ id }) => id).join(' '), expected)
    })
  }

  test('only-first-event-is-unblocked: an event that was taken along and fails becomes the first of its key', async () => {
    for (const [release, expected] of [
      [DEAD, 'a3 parked, a4 blocked, a5 blocked'],
      [SKIPPED, 'a3 failed, a4 ready, a5 blocked'],
    ] as const) {
      await clear(database)
      await enqueue(database, 'a1 a2 a3 a4 a5')
      const item = await claimEvent(database, 'a1')
      const [done, failed] = await takeAlong(database, item, { events: 9, bytes: 100 })
      assert.ok(done && failed)

      await settle(database, item, [item.event, done], [{ event: failed, release }])

      assert.equal(await readQueue(), expected)
    }
  })
})
