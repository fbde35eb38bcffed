/**
 * A worker observes every client of `pg`, to refuse a write beside its transactions. Nothing else may notice that.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

test('an import leaves the driver as it is, and a worker does not change its statements', async (t) => {
  // The test kit does patch the driver, and other tests of this process use it.
  const files = await projectWithPackages(t, {
    'main.js': `
      import assert from 'node:assert/strict'
      import pg from 'pg'
      const describe = () => [pg.Pool, pg.Client].map((each) => Object.getOwnPropertyDescriptors(each.prototype))
      const before = describe()
      const { job, startWorker } = await import('holdfast')
      assert.deepEqual(describe(), before)
      const pool = new pg.Pool({ connectionString: process.argv[2] })
      const welcome = job({ name: 'welcome', run() {} })
      const worker = await startWorker({ pool, jobs: [welcome] })
      await worker.jobs.enqueue(welcome)
      await worker.settle()
      const text = 'select $1::int as n'
      const client = await pool.connect()
      const results = await Promise.all([
        pool.query(text, [1]),
        new Promise((resolve) => pool.query(text, [2], (_, result) => resolve(result))),
        new Promise((resolve) => client.query(new pg.Query(text, [3])).on('end', resolve)),
      ])
      client.release()
      assert.deepEqual(results.map(({ rows }) => rows[0].n), [1, 2, 3])
      await worker.drain()
      await pool.end()`,
  })

  assert.deepEqual(await files.node('main.js', await freshPostgresUrl()), { code: 0, output: '' })
})
