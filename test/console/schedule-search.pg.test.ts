/** The operation behind the console's page of schedules. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { openStoredWork } from './stored-work.ts'
import { eventually } from '../support/eventually.ts'

test("a tenant's failing schedule is found among thousands, with its job", async (t) => {
  const { start, operate, database } = await openStoredWork(t, 'report')
  const report = job({ name: 'report', run: ({ fail }) => fail('The template is missing.') })
  const { jobs } = await start({ jobs: [report] })
  await database.query(`insert into hf.job_schedule (name, tenant, id, cron, time_zone, slot_at, next_at)
    select 'report', 't' || n, 'yearly', '0 0 1 1 *', 'UTC', '2099-01-01', '2099-01-01'
    from generate_series(1, 2500) as n`)
  await jobs.schedule(report, 'yearly', { cron: '0 0 1 1 *', tenant: 'zeta' })
  await database.query(`update hf.job_schedule
    set slot_at = slot_at - interval '1 year', next_at = now() where tenant = 'zeta'`)
  const failed = await eventually(
    async () => (await jobs.list(report, { status: 'failed' })).items[0] ?? false,
  )

  const first = await operate('schedules.search', { needsAttention: true })
  assert.deepEqual([first.items, first.stoppedEarly], [[], true])
  const { items, next } = await operate('schedules.search', {
    needsAttention: true,
    after: first.next,
  })
  assert.deepEqual(
    items.map(({ tenant, status, lastWork }) => [tenant, status, lastWork?.id]),
    [['zeta', 'failing', failed.id]],
  )
  assert.equal(next, null)

  await jobs.override(report, { pause: true }, { tenant: 't1' })
  const [paused, other] = (await operate('schedules.search', { text: 'T1' })).items
  assert.deepEqual([paused?.status, other?.status], ['paused', 'waiting'])
})
