/**
 * Four worker processes claim while one of them is killed and another is frozen for longer than a lease.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { connect } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { JOBS } from './crashing-worker.ts'
import { range } from './rig.ts'

const PER_BATCH = 100

/** Selects the most functions with one key of the limited name that have run at once. */
const OVERLAP = `
  select max((select count(*) from effect where scope = own.scope and own.start_ms between start_ms and end_ms))::int
  from effect as own
  where scope like 'limited/%'`

test('each job has one effect, and the limit of its key holds', async (context) => {
  const url = await freshPostgresUrl()
  const read = async (text: string): Promise<unknown> =>
    Object.values((await queryOnce<object>(url, text))[0] ?? {})[0]
  await queryOnce(url, 'create table effect (id uuid, scope text, start_ms float8, end_ms float8)')
  const client = connect({ environment: { DATABASE_URL: url } })
  context.after(() => client.close())
  let enqueued = 0
  const enqueue = async (): Promise<void> => {
    const entries = range(PER_BATCH).map((n) => ({
      input: { key: `k${n % 4}`, n },
      tenant: `t${n % 3}`,
      priority: (n % 5) % 2,
    }))
    for (const each of JOBS) enqueued += (await client.jobs.enqueueMany(each, entries)).length
  }
  await enqueue()
  const workers = range(4).map(() =>
    spawn(process.execPath, [...NODE_FLAGS, `${import.meta.dirname}/crashing-worker.ts`], {
      env: { ...process.env, DATABASE_URL: url },
      stdio: 'ignore',
    }),
  )
  context.after(() => workers.forEach((each) => each.kill('SIGKILL')))

  // Each of two workers is stopped at a moment at which it has a lease.
  for (const worker of workers.slice(0, 2)) {
    const hasLease = `select count(*) > 0 from hf.job where split_part(owner, ' ', 2) ~ '\\m${worker.pid}$'`
    await eventually(async () => {
      worker.kill('SIGCONT')
      if (await read(`select count(*) < ${PER_BATCH} from hf.job where status = 'ready'`))
        await enqueue()
      if (!(await read(hasLease))) return false
      worker.kill('SIGSTOP')
      return (await read(hasLease)) === true
    })
  }
  workers[0]?.kill('SIGKILL')
  await eventually(async () => (await read('select max(crashes) > 0 from hf.job')) === true)
  workers[1]?.kill('SIGCONT')
  await eventually(
    async () => (await read(`select every(status = 'completed') from hf.job`)) === true,
  )
  await eventually(async () => (await read('select count(*)::int from hf.job_turn')) === 0)

  const counts = await read('select array[count(*), count(distinct id)]::int[] from effect')
  assert.deepEqual(counts, [enqueued, enqueued])
  assert.ok(Number(await read(OVERLAP)) <= 2)
})
