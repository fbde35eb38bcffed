/**
 * Tests that thousands of dead letters do not block other keys and can be redriven at once.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Database } from '../../../../src/core/db/database.ts'
import {
  listDecisions,
  listDeadLetters,
  redrive,
} from '../../../../src/core/events/dead-letters.ts'
import { deleteAndFetch } from '../../../../src/core/events/outbox/reader.ts'
import { postgres } from '../../../support/databases.ts'
import { EDGE } from '../../../support/event-relays.ts'
import { eventDatabase, outboxSize } from '../../../support/event-world.ts'
import { byLevel } from '../../../support/level.ts'

/** A redrive works in batches of 1,000. */
const KEYS = byLevel({ push: 2_500, full: 50_000 })

const FETCH_OPTIONS = { limit: 10, delivered: [] }

/** Inserts `KEYS` waiting events, each with its own key. */
async function fill(database: Database, id: string, error: string | null): Promise<void> {
  await database.query(
    `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, error, status, enqueued_at,
       error_code)
     select $1, '', hf.inbox_id($1, $2 || n), $2 || n, 'order-' || n, '1', '{"event":"orders.placed"}', $3::text,
       case when $3::text is null then 'blocked' else 'parked' end, clock_timestamp() - interval '2 days',
       split_part($3::text, ':', 1)
     from generate_series(1, ${KEYS}) as n`,
    [EDGE, id, error],
    { timeoutMs: 60_000 },
  )
}

test('thousands of keys that dead letters block do not delay other keys, and one redrive unblocks them all', async () => {
  const database = await eventDatabase(await postgres.fresh('core'))
  after(() => database.close())
  await fill(database, 'dead-', 'HF_HANDLER_FAILED: no')
  await fill(database, 'behind-', null)
  await database.query(
    `insert into hf.outbox (edge, partition, id, key, payload) values ($1, 0, 'fine', 'fine', '1')`,
    [EDGE],
  )

  const { messages } = await deleteAndFetch(
    database,
    { edge: EDGE, partitions: [0] },
    FETCH_OPTIONS,
  )
  const redriven = await redrive(database)
  const { rows } = await database.query<{ n: number }>(
    `select count(*)::int as n from hf.waiting_event where headers ? 'since'`,
  )

  assert.deepEqual(
    messages.map(({ id, isBlocked }) => [id, isBlocked]),
    [['fine', false]],
  )
  assert.equal(redriven, KEYS)
  assert.deepEqual(await listDeadLetters(database), [])
  assert.equal(rows[0]?.n, 2 * KEYS, 'the age of the blocked events is reset too')
  assert.equal(await outboxSize(database), 2 * KEYS + 1)
  assert.equal((await listDecisions(database)).length, 1_000)
})
