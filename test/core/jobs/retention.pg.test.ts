/** Tests that the retention of failed jobs and runs begins only when someone has dealt with them. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { measureFailures } from '../../../src/core/operate/overview/measure-failures.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { purge } from '../../../src/core/queue/purge.ts'
import { openStoredWork } from '../../console/stored-work.ts'
import { runCli } from '../../support/command-line.ts'

const OPTIONS = { input: z.string(), retention: '1h' } as const

async function open(t: TestContext) {
  const stored = await openStoredWork(t)
  const vendor = { isDown: true }
  const invoice = job({
    ...OPTIONS,
    name: 'invoice',
    run: ({ fail }) => (vendor.isDown ? fail('down') : undefined),
  })
  const refund = job({ ...OPTIONS, name: 'refund', run: ({ fail }) => fail('down'), onFailed() {} })
  const order = workflow({
    ...OPTIONS,
    name: 'order',
    id: (id) => id,
    async run(w, id) {
      if (id === 'aborted') w.abort('declined')
      const billed = w.child('bill', invoice, id)
      await (id === 'caught' ? billed.catch(() => {}) : billed)
    },
  })
  const worker = await stored.start({ jobs: [invoice, refund], workflows: [order] })
  const { database } = stored
  /** Moves the end of all finished work into the past. */
  const age = (interval: string) =>
    database.query(
      'update hf.job set expires_at = expires_at - $1::interval, dismissed_until = dismissed_until - $1::interval',
      [interval],
    )
  /** Purges, and lists the names and inputs of the remaining rows. */
  async function listKept(): Promise<string[]> {
    await purge(database, JOB_TABLE, -Infinity)
    const { rows } = await database.query<{ row: string }>(
      `select concat_ws(' ', name, input #>> '{}') as row from hf.job order by 1`,
    )
    return rows.map(({ row }) => row)
  }
  return { ...stored, ...worker, worker, vendor, invoice, refund, order, age, listKept }
}

test('a failed job stays and counts after its retention, unless its onFailed has committed', async (t) => {
  const { worker, jobs, invoice, refund, age, listKept, operate, database } = await open(t)
  const { id } = await jobs.enqueue(invoice, 'a')
  await jobs.enqueue(refund, 'a')
  await worker.settle()
  await age('1 year')
  const unpurged = await jobs.get(invoice, id)
  assert.equal(unpurged?.status, 'failed')
  assert.equal(await operate('jobs.errorCount', {}), 1)

  assert.deepEqual(await listKept(), ['invoice a'])

  assert.deepEqual(await jobs.get(invoice, id), unpurged)
  assert.equal(await operate('jobs.errorCount', {}), 1)
  const due = await database.query(
    `select from hf.job where expires_at < now() + interval '1 year'`,
  )
  assert.equal(due.rowCount, 0, 'no later purge reads it')
})

test('the retention of an old failure begins with the decision about it', async (t) => {
  const { worker, jobs, workflows, vendor, invoice, order, age, listKept } = await open(t)
  const decisions = ['cancel', 'dismiss', 'erase', 'retry'] as const
  for (const each of decisions) {
    await jobs.enqueue(invoice, `${each} job`)
    await workflows.start(order, each)
  }
  await worker.settle()
  await age('1 year')
  const all = await listKept()
  assert.equal(all.length, 12)

  vendor.isDown = false
  for (const each of decisions) {
    // The overloads of `cancel` keep TypeScript from combining its type with the others.
    const changeJobs: (job: typeof invoice, filter: { input: string }) => unknown = jobs[each]
    const changeRun: (workflow: typeof order, id: string) => unknown = workflows[each]
    await changeJobs(invoice, { input: `${each} job` })
    await changeRun(order, each)
  }
  await worker.settle()

  await age('50 minutes')
  assert.equal((await listKept()).length, all.length)
  await age('20 minutes')
  // The children that were not retried are checked once a day.
  assert.deepEqual(await listKept(), ['invoice', 'invoice cancel', 'invoice dismiss'])
  await age('1 day')
  assert.deepEqual(await listKept(), [])
})

test('a failed run keeps its ID and its children, but a rejection and a handled failure expire', async (t) => {
  const { worker, workflows, order, age, listKept } = await open(t)
  for (const id of ['failed', 'aborted', 'caught']) await workflows.start(order, id)
  await worker.settle()
  await age('1 year')

  assert.deepEqual(await workflows.start(order, 'failed'), { id: 'failed', isNew: false })
  assert.deepEqual(await listKept(), ['invoice failed', 'workflow:order failed'])
  await age('1 year')
  assert.deepEqual(await listKept(), ['invoice failed', 'workflow:order failed'])
  assert.equal((await workflows.get(order, 'failed'))?.status, 'failed')
})

test('a dismissed child stays dismissed while its run keeps it', async (t) => {
  const { worker, jobs, workflows, invoice, order, age, listKept, operate } = await open(t)
  await workflows.start(order, 'a')
  await worker.settle()
  await jobs.dismiss(invoice, { status: 'failed' })
  await age('1 year')
  await listKept()

  assert.equal(await operate('jobs.errorCount', {}), 1)
})

test('an old failure is not retried after a later job with its unique key has been deleted', async (t) => {
  const { worker, jobs, vendor, invoice, age, listKept } = await open(t)
  async function enqueue(uniqueKey: string, input: 'fails' | 'completes'): Promise<void> {
    vendor.isDown = input === 'fails'
    await jobs.enqueue(invoice, input, { uniqueKey })
    await worker.settle()
  }
  for (const key of ['expires together', 'expires later', 'alone']) await enqueue(key, 'fails')
  await enqueue('expires together', 'completes')
  await age('1 year')
  await listKept()
  await enqueue('expires later', 'completes')
  await age('1 year')
  assert.deepEqual(await listKept(), ['invoice fails', 'invoice fails', 'invoice fails'])

  const { changed, reasons } = await jobs.retry(invoice, { status: 'failed' })

  assert.equal(changed, 1)
  for (const { reason } of reasons) assert.match(reason, /A later job has its unique key/)
})

test('old failures do not hide a new one from the alert', async (t) => {
  const { worker, jobs, invoice, listKept, database } = await open(t)
  await database.query(`
    insert into hf.job (name, tenant, id, status, error, expires_at)
    select 'invoice', '', gen_random_uuid(), 'failed', 'down', now() - interval '1 day'
    from generate_series(1, 1000)`)
  await listKept()
  await jobs.enqueue(invoice, 'new')
  await worker.settle()

  assert.equal((await measureFailures(database, 30_000))('invoice').recentFailures, 1)
})

test('the command line dismisses failures with a reason, and audits that', async (t) => {
  const { worker, jobs, workflows, invoice, order, environment, operate, database } = await open(t)
  await jobs.enqueue(invoice, 'a')
  for (const id of ['failed', 'aborted']) await workflows.start(order, id)
  await worker.settle()
  const run = (command: string) => runCli(command.split(' '), environment)

  assert.match((await run('workflows dismiss order failed')).errors, /needs a reason/)
  await run('workflows dismiss order --all')
  await run('jobs dismiss invoice --all')
  assert.equal(await operate('jobs.errorCount', {}), 3)
  await run('workflows dismiss order --all --yes --reason closed')
  await run('jobs dismiss invoice --all --yes --reason closed')

  assert.equal(await operate('jobs.errorCount', {}), 0)
  const { rows } = await database.query('select kind, action, reason from hf.audit order by kind')
  assert.deepEqual(rows, [
    { kind: 'job', action: 'dismiss', reason: 'closed' },
    { kind: 'workflow', action: 'dismiss', reason: 'closed' },
  ])
})

test('a bulk change leaves out a run whose retention has ended, even before the purge', async (t) => {
  const { worker, workflows, order, age, operate } = await open(t)
  for (const id of ['dismissed', 'failed']) await workflows.start(order, id)
  await worker.settle()
  await workflows.dismiss(order, 'dismissed')
  await age('2 hours')

  const selected = await operate('workflows.list', { name: 'order', bulk: true })

  assert.deepEqual(
    selected.map(({ id }) => id),
    ['failed'],
  )
})
