/**
 * C3: two instances receive the same message at once, and both see it as new.
 *
 * The effect should commit once in every interleaving. The tests use a real PostgreSQL, because the
 * race needs two concurrent connections. They force the two transactions to overlap instead of
 * relying on timing.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import type { SqlExecutor } from '../../src/core/model/executor.ts'
import { postgres } from '../support/databases.ts'
import { clear, eventDatabase } from '../support/event-world.ts'
import { byLevel } from '../support/level.ts'
import {
  createBarrier,
  deliver,
  waitForBlockedPeer,
  consumeNaively,
} from './support/racing-consumers.ts'

const MESSAGES = Array.from({ length: byLevel({ push: 3, full: 30 }) }, (_, n) => n)

const database = await eventDatabase(await postgres.fresh('core'))
after(() => database.close())

/** Returns how many times each message took effect. */
async function countEffects(): Promise<readonly unknown[]> {
  const { rows } = await database.query(
    'select n, count(*)::int as times from seen group by n order by n',
  )
  return rows.map((row) => row['times'])
}

// A hook at the root would run before every test in the process.
describe('two concurrent consumers', () => {
  beforeEach(() => clear(database))

  test('two instances that check and then act both apply the message', async () => {
    for (const n of MESSAGES) {
      const barrier = createBarrier()
      await Promise.all([
        consumeNaively(database, n, barrier),
        consumeNaively(database, n, barrier),
      ])
    }

    assert.deepEqual(
      await countEffects(),
      MESSAGES.map(() => 2),
    )
  })

  test('the second instance waits on the unique constraint and does nothing once the first commits', async () => {
    for (const n of MESSAGES) {
      const responses = await Promise.all([
        deliver(database, n, waitForBlockedPeer),
        deliver(database, n, waitForBlockedPeer),
      ])

      assert.deepEqual(
        responses.map(({ status }) => status),
        [204, 204],
      )
      const duplicates = responses.filter(({ headers }) => headers['holdfast-duplicate'] === 'true')
      assert.equal(duplicates.length, 1)
    }

    assert.deepEqual(
      await countEffects(),
      MESSAGES.map(() => 1),
    )
  })

  test('if the first instance rolls back, the waiting instance applies the message', async () => {
    for (const n of MESSAGES) {
      let isFirst = true
      const firstFails = async (tx: SqlExecutor): Promise<void> => {
        if (!isFirst) return
        isFirst = false
        await waitForBlockedPeer(tx)
        throw new Error('the first instance fails')
      }

      const responses = await Promise.all([
        deliver(database, n, firstFails),
        deliver(database, n, firstFails),
      ])

      const statuses = responses.map(({ status }) => status)
      assert.deepEqual(new Set(statuses), new Set([204, 500]))
    }

    assert.deepEqual(
      await countEffects(),
      MESSAGES.map(() => 1),
    )
  })
})
