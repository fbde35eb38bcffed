/**
 * Two worker processes run ordered jobs, singly and in batches, while jobs fail and workers are killed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { connect } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { byLevel } from '../../support/level.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { JOBS } from './ordered-worker.ts'
import { range } from './rig.ts'

const { total, keys, kills } = byLevel({
  push: { total: 1_000, keys: 10, kills: 1 },
  full: { total: 100_000, keys: 1_000, kills: 5 },
})

/** One key in this many belongs to the job without batches. */
const SINGLE_KEY_EVERY = 10

const COUNT_OUT_OF_ORDER = `
  select count(*)::int
  from (select n, lag(n) over (partition by key order by position) as previous from effect) as pairs
  where previous >= n`

test('each ordered job is written once, and in the order of its key', async (context) => {
  const url = await freshPostgresUrl()
  const read = async (text: string): Promise<unknown> =>
    Object.values((await queryOnce<object>(url, text))[0] ?? {})[0]
  await queryOnce(url, 'create table effect (position bigserial primary key, key text, n int)')
  const client = connect({ environment: { DATABASE_URL: url } })
  context.after(() => client.close())
  for (const start of range(total / 1_000)) {
    const inputs = range(1_000).map((index) => 1_000 * start + index)
    for (const [index, declared] of JOBS.entries()) {
      const own = inputs.filter((n) => (n % SINGLE_KEY_EVERY === 0) === (index === 0))
      await client.jobs.enqueueMany(
        declared,
        own.map((n) => ({ input: { key: `k${n % keys}`, n } })),
      )
    }
  }
  const startWorker = () =>
    spawn(process.execPath, [...NODE_FLAGS, `${import.meta.dirname}/ordered-worker.ts`], {
      env: { ...process.env, DATABASE_URL: url },
      stdio: 'ignore',
    })
  const workers = [startWorker()]
  context.after(() => workers.forEach((each) => each.kill('SIGKILL')))
  const writeUntil = async (count: number): Promise<void> => {
    const written = 'select count(*)::int from effect'
    // Each part has its own time limit.
    for (let goal = Number(await read(written)); goal < count;) {
      const next = (goal = Math.min(count, goal + 2_000))
      await eventually(async () => Number(await read(written)) >= next)
    }
  }

  for (const round of range(kills)) {
    await writeUntil(Math.floor((round * total) / kills))
    const worker = workers[round] ?? assert.fail()
    const hasLease = `select count(*) > 0 from hf.job where status = 'running' and owner ~ '\\m${worker.pid}$'`
    await eventually(
      async () =>
        (await read(hasLease)) === true ||
        Number(await read('select count(*) from effect')) === total,
    )
    worker.kill('SIGKILL')
    while (workers.length < round + 3) workers.push(startWorker())
  }
  await writeUntil(total)
  await eventually(
    async () => (await read(`select every(status = 'completed') from hf.job`)) === true,
  )

  assert.deepEqual(await read('select array[count(*), count(distinct n)]::int[] from effect'), [
    total,
    total,
  ])
  assert.equal(await read(COUNT_OUT_OF_ORDER), 0)
  assert.equal(await read('select max(failures) > 0 from hf.job'), true)
  const crashed = await read(
    `select count(*) from hf.job where attempt_history::text ~ 'HF_LEASE_EXPIRED'`,
  )
  context.diagnostic(`${String(crashed)} jobs were running at a kill`)
})
