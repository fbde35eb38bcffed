/**
 * Batches and ordered jobs in a real worker, beside other connections.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test, type TestContext } from 'node:test'
import { job, startWorker, type WorkerOptions } from 'holdfast'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

async function open(t: TestContext, options: WorkerOptions) {
  const url = await freshPostgresUrl('jobs')
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ environment, ...options })
  const other = new Client(url)
  await other.connect()
  t.after(() => other.end().then(() => worker.drain()))
  const exists = async (text: string): Promise<boolean> => (await queryOnce(url, text)).length > 0
  const waitForCompleted = (count: number) =>
    eventually(() => exists(`select from hf.job where status = 'completed' offset ${count - 1}`))
  return { worker, other, exists, waitForCompleted }
}

test('a batch runs once inside `around`, although a renewal has locked a job at its commit', async (t) => {
  const storage = new AsyncLocalStorage<string | undefined>()
  const calls: unknown[] = []
  const send = job({
    name: 'send',
    batch: {
      async run({ items, complete, log }) {
        log.info('sending')
        calls.push([items.length, storage.getStore()])
        await other.query('begin')
        await other.query(`update hf.job set wake_at = wake_at + '1s' where id = $1`, [
          items[1]?.id,
        ])
        return complete(() => {})
      },
    },
  })
  const { worker, other, exists, waitForCompleted } = await open(t, {
    jobs: [send],
    around: ({ tenant }, run) => storage.run(tenant, run),
  })

  await worker.jobs.enqueueMany(
    send,
    [1, 2, 3].map((input) => ({ input, tenant: 'acme' })),
  )
  await eventually(() =>
    exists(
      `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    ),
  )
  await other.query('commit')

  await waitForCompleted(3)
  assert.deepEqual(calls, [[3, 'acme']])
})

test('an open transaction delays no other, and its job follows those that have started', async (t) => {
  const started: unknown[] = []
  const { promise: mayEnd, resolve } = Promise.withResolvers<void>()
  const track = job({
    name: 'track',
    key: () => 'device',
    ordered: true,
    async run({ input }) {
      started.push(input)
      await mayEnd
    },
  })
  const { worker, other, exists, waitForCompleted } = await open(t, { jobs: [track] })

  await other.query('begin')
  await worker.in(other).jobs.enqueue(track, 'late')
  await worker.jobs.enqueueMany(track, [{ input: 'first' }, { input: 'second' }])
  await eventually(() => started.length > 0)
  await other.query('commit')
  await eventually(async () => !(await exists('select from hf.job_turn')))
  assert.deepEqual(started, ['first'])

  resolve()
  await waitForCompleted(3)
  assert.deepEqual(started, ['first', 'late', 'second'])
})
