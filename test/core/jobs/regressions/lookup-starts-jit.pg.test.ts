/** A lookup among all names had an estimated cost above `jit_above_cost`, so PostgreSQL compiled it on every call. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job } from 'holdfast'
import pg from 'pg'
import type { Executor } from '../../../../src/core/db/connection.ts'
import { countRows } from '../../../../src/core/operate/search/search.ts'
import { JOBS } from '../../../../src/core/operate/search/job-snapshots.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'

const JIT_ABOVE_COST_DEFAULT = 100_000

test('the estimated cost of a lookup among all names stays far below that which starts JIT', async (t) => {
  const url = await freshPostgresUrl()
  const holdfast = connect({ environment: { DATABASE_URL: url } })
  const client = new pg.Client(url)
  await client.connect()
  t.after(() => Promise.all([holdfast.close(), client.end()]))
  const { id } = await holdfast.jobs.enqueue(job({ name: 'mail' }), 1, { uniqueKey: 'a' })
  const executor: Executor = {
    async query(text, params = []) {
      const plan = await client.query(`explain (format json) ${text}`, [...params])
      const cost: number = plan.rows[0]['QUERY PLAN'][0].Plan['Total Cost']
      assert.ok(cost < JIT_ABOVE_COST_DEFAULT / 4, `the estimated cost is ${cost}`)
      const { rows } = await client.query(text, [...params])
      return { rows, rowCount: rows.length }
    },
  }

  for (const filter of [{ ids: [id] }, { uniqueKey: 'a' }]) {
    const selection = { kind: JOBS, bucketSql: 'true', ...filter }
    assert.equal((await countRows(executor, selection, undefined)).count, 1)
  }
})
