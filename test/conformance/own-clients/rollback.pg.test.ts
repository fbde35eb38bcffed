/** No call of `in(tx)` outlives a rollback, with any client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job } from 'holdfast'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'
import { testRollback } from '../../support/own-clients/rollback-suite.ts'

const [url, emptyUrl] = [await freshPostgresUrl(), await freshPostgresUrl()]

await testRollback(CLIENTS, url)

test('the first call creates the tables while a pool with a hook is full', async (t) => {
  const pool = new Pool({ connectionString: emptyUrl, max: 1 })
  pool.on('connect', (client) => client.on('error', () => {}))
  const holdfast = connect({ pool })
  const client = await pool.connect()
  t.after(() => (client.release(), holdfast.close().then(() => pool.end())))

  await client.query('begin')
  const { isNew } = await holdfast.in(client).jobs.enqueue(job({ name: 'first' }), undefined)
  await client.query('commit')

  assert.equal(isNew, true)
})
