import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../base/errors/error.ts'
import { openDatabase } from '../create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../base/world/node.ts'
import { pglite } from '../../../../../../test/support/databases.ts'
import { guardClient } from './guard-client.ts'

/** A pool with private fields, like those of `pg` and PGlite. */
class Pool {
  #queries = 0

  query(): number {
    this.#queries += 1
    return this.#queries
  }
}

test('a guarded pool works outside a transaction and throws HF_DB_OUTSIDE_TRANSACTION inside one', async () => {
  await using fresh = await pglite.fresh()
  const database = openDatabase(fresh, { clock: nodeClock, timers: nodeTimers, random: nodeRandom })
  const pool = guardClient(new Pool())
  const tag = guardClient((text: string) => text)

  const before = [pool.query(), tag('a')]
  const inside = await database.transaction({ timeoutMs: 5_000 }, async () =>
    [() => pool.query(), () => tag('b')].map((use) => {
      try {
        return use()
      } catch (error) {
        return isHoldfastError(error) ? error.code : error
      }
    }),
  )

  assert.deepEqual(before, [1, 'a'])
  assert.deepEqual(inside, ['HF_DB_OUTSIDE_TRANSACTION', 'HF_DB_OUTSIDE_TRANSACTION'])
  assert.equal(pool.query(), 2)
})
