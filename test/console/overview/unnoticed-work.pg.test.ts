/** Work that needs attention although no code has thrown an error. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, schedule, workflow } from 'holdfast'
import { z } from 'zod'
import { eventually } from '../../support/eventually.ts'
import { openRig } from './rig.ts'

test('`onError` receives each failed run once, and no rejected run', async (t) => {
  const rig = await openRig(t)
  const shared = { input: z.string(), id: (id: string) => id }
  const aborts = workflow({ ...shared, name: 'aborts', run: async (w) => w.abort('no') })
  const failing = [
    workflow({ ...shared, name: 'deadline', deadline: '1s', run: (w) => w.sleep('wait', '1h') }),
    workflow({
      ...shared,
      name: 'fails',
      async run(w) {
        await w.step('pay', ({ fail }) => fail('no'), { compensate() {} })
      },
    }),
    workflow({
      ...shared,
      name: 'parent',
      async run(w) {
        await w.child('pay', aborts, 'a')
      },
    }),
    workflow({
      ...shared,
      name: 'polls',
      async run(w) {
        await w.step('poll', ({ retryAfter }) => retryAfter('500ms'), {
          retry: { maxDuration: '1s' },
        })
      },
    }),
  ]
  const reported: string[] = []
  const worker = await rig.start({
    workflows: [aborts, ...failing],
    onError: (error, { name }) => reported.push(`${name} ${String(error)}`),
  })
  for (const each of failing) await worker.workflows.start(each, 'a')
  await eventually(
    async () => (await rig.sql('select from hf.job where expires_at is null')).length === 0,
    'all runs have ended',
  )
  await worker.drain()

  assert.deepEqual(reported.map((each) => each.split(' ')[0] ?? '').toSorted(), [
    'deadline',
    'fails',
    'parent',
    'polls',
  ])
  assert.match(reported.join(), /its `deadline` is 1000 ms/)
})

test('delayed jobs join the backlog when they are due, even without a worker', async (t) => {
  const rig = await openRig(t)
  const remind = job({ name: 'remind', input: z.number(), run() {} })
  const worker = await rig.start({ jobs: [remind] })
  for (const each of [1, 2, 3]) await worker.jobs.enqueue(remind, each, { delay: '1h' })
  await worker.drain()
  await rig.sql(`update hf.job set wake_at = now() where input::text <> '3'`)

  const [queue] = (await rig.overview()).queues
  assert.deepEqual([queue?.backlog.count, queue?.scheduled.count], [2, 1])
})

test('a schedule that starts a job has no row of its own, unlike one whose handler has run', async (t) => {
  const rig = await openRig(t)
  const report = job({ name: 'report', run() {} })
  const schedules = [
    schedule({ name: 'starts', every: '1s', job: report }),
    schedule({ name: 'runs', every: '1s', run() {} }),
  ]
  const worker = await rig.start({ jobs: [report], schedules })
  await eventually(async () => (await rig.sql('select distinct name from hf.job')).length === 2)
  await worker.drain()

  const { queues } = await rig.overview()

  assert.deepEqual(
    queues.map(({ name }) => name),
    ['@runs', 'report'],
  )
})
