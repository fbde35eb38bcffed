/**
 * A worker leaves the application's driver and variables alone. It observes every client of `pg`, to refuse a write
 * beside its transactions, but nothing else may notice that.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { projectWithPackages } from '../../support/sim-project.ts'
import { runSql } from '../../support/managed-postgres.ts'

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

test("a worker ignores the application's replicas, and reads only the variables on its page", async () => {
  const welcome = job({ name: 'welcome', run() {} })
  const DATABASE_URL = await freshPostgresUrl()
  const replica = 'postgres://reader@127.0.0.1:1/app'
  const read = new Set<string>()
  const environment = new Proxy<Record<string, string>>(
    { DATABASE_URL, DATABASE_REPLICA_URL: replica, DATABASE_REPLICA_URL_1: replica },
    {
      get(variables, name: string) {
        read.add(name)
        return variables[name]
      },
    },
  )

  const worker = await startWorker({ jobs: [welcome], environment })
  await worker.drain()

  const page = readFileSync('docs/reference/library.md', 'utf8')
  const section = /^## Environment variables$[^]*?^## /m.exec(page)?.[0] ?? ''
  const isListed = (name: string): boolean =>
    section.includes(`\`${name}\``) || section.includes(`\`${name.split('_', 2).join('_')}_*\``)
  assert.ok(read.has('DATABASE_URL'))
  assert.deepEqual(
    [...read].filter((name) => !isListed(name)),
    [],
  )
  assert.deepEqual(
    await runSql(DATABASE_URL, "select from pg_tables where tablename = 'heartbeat'"),
    [],
  )
})
