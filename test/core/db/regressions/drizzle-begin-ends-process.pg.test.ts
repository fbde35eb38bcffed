/**
 * A connection that was lost during Drizzle's BEGIN ended the process. With a listener, it would never have returned to
 * the pool.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { findLibrary } from '../../../../src/core/db/sql-clients/find-library.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'

test('the transaction fails, and the pool has room for the next one', async () => {
  const pool = new pg.Pool({
    connectionString: await freshPostgresUrl(),
    max: 1,
    allowExitOnIdle: true,
  })
  const db = drizzle(pool.on('error', () => {}))
  const transact = async () =>
    findLibrary(db)?.transact(db, async () => {}, { connectTimeoutMs: 120_000, timeoutMs: 120_000 })
  pool.once('acquire', (client) => Object(client).connection.stream.destroy())

  await assert.rejects(transact(), /begin/)

  assert.equal(pool.totalCount, 0)
  await transact()
  await pool.end()
})
