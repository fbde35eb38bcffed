/** A wrong `db` showed only in the first transaction, after the job's function had run. A wrong login was never named. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dependency, job, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

const url = await freshPostgresUrl('jobs')
await queryOnce(
  url,
  `do $$ begin create role wrong_db_guest login password 'guest'; exception when duplicate_object then end $$`,
)
const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }

const MISTAKES: Readonly<Record<string, readonly [Partial<URL>, RegExp]>> = {
  'another database': [{ pathname: '/postgres' }, /is connected to the database 'postgres'/],
  'a role that cannot log in': [{ username: 'misspelled_role' }, /misspelled_role/],
  'a role without privileges': [
    { username: 'wrong_db_guest', password: 'guest' },
    /'wrong_db_guest' may not write hf.job/,
  ],
}

for (const [name, [mistake, detail]] of Object.entries(MISTAKES))
  test(`a worker does not start with ${name}, in any form of \`db\``, async (t) => {
    const pool = new Pool({ connectionString: String(Object.assign(new URL(url), mistake)) })
    t.after(() => pool.end())
    const provided = dependency('pool', () => pool)

    for (const db of [pool, async () => pool, provided]) {
      const jobs = [job({ name: 'welcome', db, run: () => assert.fail('it ran') })]
      const starting = startWorker({ jobs, dependencies: [provided], environment })

      await assert.rejects(starting, { detail, message: /`db` of 'welcome'/ })
    }
  })
