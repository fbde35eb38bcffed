/** Lists and lookups stay cheap, however many finished jobs and runs are retained. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job, workflow } from 'holdfast'
import pg from 'pg'
import { isOwnedSql } from '../../../../src/core/db/bucket-fence.ts'
import { findJobs } from '../../../../src/core/operate/jobs/show-jobs.ts'
import { JOBS } from '../../../../src/core/operate/search/job-snapshots.ts'
import type { Executor } from '../../../../src/core/db/connection.ts'
import { countRows } from '../../../../src/core/operate/search/search.ts'
import { holdfast } from '../../../support/holdfast.ts'
import { startCountedWorker } from '../../queue/counted-worker.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'

const ROWS = 24_000

const mail = job({ name: 'mail', run() {} })
const trip = workflow({ name: 'trip', id: String, async run() {} })

/** Each row has one of 2,000 tenants, and its number as its input. Rows 2n and 2n + 1 have the same time. */
const insertSql = (name: string, runId: string): string => `
  insert into hf.job (name, tenant, id, run_id, status, input, checkpoint, enqueued_at, expires_at)
  select '${name}', 't' || n % 2000, lpad(to_hex(n), 32, '0')::uuid, ${runId}, 'completed', to_json(n), '{}',
    now() - interval '1 day' + n / 2 * interval '1 ms', now() + interval '7 days'
  from generate_series(1, ${ROWS}) as n`

test('a page reads few rows, and a search that stops early can be continued', async (t) => {
  await using rig = await startCountedWorker([mail], { workflows: [trip] })
  await rig.db.query(insertSql('mail', 'null'))
  await rig.db.query(insertSql('workflow:trip', `'@t' || n % 2000 || '/' || n`))
  await rig.db.query('analyze hf.job')
  const { jobs, workflows } = holdfast.in(rig.db)
  const forOperator = { kind: JOBS, bucketSql: isOwnedSql(), names: ['mail'] }
  const { next: after } = await jobs.list(mail, { offset: 10_000 })
  const pages = {
    "an operator's jobs": [() => findJobs(rig.db, forOperator, { limit: 50 }), 50],
    'all names': [() => jobs.list('*', { limit: 50 }), 50],
    'a later page': [() => jobs.list(mail, { limit: 50, after }), 50],
    'a rare status': [() => jobs.list(mail, { status: ['failed', 'unfinished'] }), 0],
    'one tenant': [() => jobs.list(mail, { tenant: 't7' }), 12],
    runs: [() => workflows.list('*', { limit: 50 }), 50],
    'parked runs': [() => workflows.list(trip, { status: 'parked' }), 0],
    'retrying runs': [() => workflows.list(trip, { status: 'retrying' }), 0],
  } as const

  for (const [name, [read, length]] of Object.entries(pages))
    await t.test(name, async () => {
      const rows = await rig.count('seq_tup_read + idx_tup_fetch', async () => {
        const { items, stoppedEarly } = await read()
        assert.deepEqual([items.length, stoppedEarly], [length, false])
      })
      assert.ok(rows <= 500, `${rows} rows were read`)
    })

  await t.test('a search for the oldest job', async () => {
    const first = await jobs.list(mail, { input: 1 })
    const second = await jobs.list(mail, { input: 1, after: first.next })

    assert.deepEqual([first.items, first.stoppedEarly], [[], true])
    assert.deepEqual([second.items.map(({ input }) => input), second.next], [[1], undefined])
    assert.deepEqual(await jobs.count(mail), { count: ROWS, next: undefined, stoppedEarly: false })
    assert.equal((await jobs.delete(mail, { input: ROWS })).changed, 1)
  })
})

const JIT_ABOVE_COST_DEFAULT = 100_000

test('the estimated cost of a lookup among all names stays far below that which starts JIT', async (t) => {
  const url = await freshPostgresUrl()
  const producer = connect({ environment: { DATABASE_URL: url } })
  const client = new pg.Client(url)
  await client.connect()
  t.after(() => Promise.all([producer.close(), client.end()]))
  const { id } = await producer.jobs.enqueue(job({ name: 'mail' }), 1, { uniqueKey: 'a' })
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
