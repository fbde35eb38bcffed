/**
 * `startWorker` replaced `pg.Pool.prototype.connect` for the whole process, only to emit a warning.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { projectWithPackages } from '../../../support/sim-project.ts'

test("a worker leaves the application's driver as it is", async (t) => {
  // The test kit does patch the driver, and other tests of this process use it.
  const files = await projectWithPackages(t, {
    'main.js': `
      import assert from 'node:assert/strict'
      import pg from 'pg'
      const describe = () => [pg.Pool, pg.Client].map((each) => Object.getOwnPropertyDescriptors(each.prototype))
      const before = describe()
      const { job, startWorker } = await import('holdfast')
      const pool = new pg.Pool({ connectionString: process.argv[2] })
      const welcome = job({ name: 'welcome', run() {} })
      const worker = await startWorker({ pool, jobs: [welcome] })
      await worker.jobs.enqueue(welcome)
      await worker.settle()
      assert.deepEqual(describe(), before)
      await worker.drain()
      await pool.end()`,
  })

  assert.deepEqual(await files.node('main.js', await freshPostgresUrl()), { code: 0, output: '' })
})
