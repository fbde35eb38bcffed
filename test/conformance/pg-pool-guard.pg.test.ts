/**
 * Tests the guard for pg pools. A handler that uses its own pool inside a Holdfast transaction gets
 * an error, and its statement has no effect.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import pg from 'pg'
import { isHoldfastError } from '../../packages/holdfast/src/core/base/errors/error.ts'
import { openDatabase } from '../../packages/holdfast/src/core/db/create-database.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
} from '../../packages/holdfast/src/core/base/world/node.ts'
import { guardPgPools } from '../../packages/holdfast/src/services/sql-clients/guard-pg-pools.ts'
import { connectPostgres } from '../../packages/holdfast/src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'

test('a plain pg pool rejects queries only inside a Holdfast transaction', async () => {
  guardPgPools()
  guardPgPools()
  const url = await freshPostgresUrl()
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connectPostgres({ url }), world)
  const pool = new pg.Pool({ connectionString: url })
  await pool.query('create table t (n int)')

  const usingOwnPool = database.transaction({ timeoutMs: 120_000 }, async () => {
    await pool.query('insert into t values (1)')
  })
  await assert.rejects(usingOwnPool, (error) => isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION'))
  const { rows } = await pool.query('select n from t')

  assert.deepEqual(rows, [])
  await Promise.all([pool.end(), database.close()])
})

test('serve patches pg.Pool only with guardPgPools', async () => {
  // The patch lasts until the process exits, so this needs a new process.
  const program = `
    import pg from 'pg'
    import { serve, system } from 'holdfast/services'
    const original = pg.Pool.prototype.connect
    for (const options of [{}, { guardPgPools: true }]) {
      const running = await serve(system('empty', { services: [] }), { environment: {}, ...options })
      await running.drain()
      console.log(pg.Pool.prototype.connect === original ? 'original' : 'patched')
    }`

  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--conditions=holdfast-src', '--input-type=module', '--eval', program],
    { cwd: import.meta.dirname },
  )

  assert.equal(stdout, 'original\npatched\n')
})
