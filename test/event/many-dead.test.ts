/**
 * Dead letters by the ten thousand: what they cost those who have nothing to do with them, and their way back.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import {
  deadDecisions,
  listDead,
  redrive,
} from '../../packages/holdfast/src/messaging/dead-letters/dead-letters.ts'
import { exchange } from '../../packages/holdfast/src/outbox/reader.ts'
import { postgres } from '../support/databases.ts'
import { EDGE } from '../support/event-relays.ts'
import { eventDatabase, waiting } from '../support/event-world.ts'

const KEYS = 50_000

const READING = { limit: 10, skips: [], delivered: [] }

/** Events 1 to `KEYS`, each of a key of its own, in one partition. */
async function fill(database: Database, id: string, error: string | null): Promise<void> {
  await database.query(
    `insert into hf.outbox (edge, part, id, key, body, head, error, due_at, at)
     select $1, 0, $2 || n, 'order-' || n, '1', '{"event":"orders.placed"}', $3::text,
       case when $3::text is not null then 'infinity'::timestamptz end, clock_timestamp() - interval '2 days'
     from generate_series(1, ${KEYS}) as n`,
    [EDGE, id, error],
    { timeoutMs: 60_000 },
  )
}

test('50,000 keys that stand still behind dead letters keep no other waiting, and go on together', async () => {
  const database = await eventDatabase(await postgres.fresh())
  after(() => database.close())
  await fill(database, 'dead-', 'HF_HANDLER_FAILED: no')
  await fill(database, 'behind-', null)
  await database.query(
    `insert into hf.outbox (edge, part, id, key, body) values ($1, 0, 'fine', 'fine', '1')`,
    [EDGE],
  )

  const { messages } = await exchange(database, { edge: EDGE, parts: [0] }, READING)
  const redriven = await redrive(database, {}, undefined, { halting: [`${EDGE} orders.placed`] })
  const { rows } = await database.query<{ n: number }>(
    `select count(*)::int as n from hf.outbox where head ? 'since'`,
  )

  assert.deepEqual(
    messages.map(({ id }) => id),
    ['fine'],
  )
  assert.equal(redriven, KEYS)
  assert.deepEqual(await listDead(database), [])
  assert.equal(rows[0]?.n, 2 * KEYS, 'also what waited behind them may still be delivered')
  assert.equal(await waiting(database), 2 * KEYS + 1)
  assert.equal((await deadDecisions(database)).length, 1_000)
})
