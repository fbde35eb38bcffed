/** The charts, the trend of a backlog, and the live workers with their releases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import type { QueueCharts } from '../../../src/console/api/overview.ts'
import { countEndings } from '../../../src/core/operate/overview/endings.ts'
import { binOf, increment, percentileOf } from '../../../src/core/operate/overview/intervals.ts'
import { eventually } from '../../support/eventually.ts'
import { callConsole, openRig } from './rig.ts'

const mail = job({
  name: 'mail',
  input: z.int(),
  run: ({ input, fail }) => (input < 0 ? fail('bounced') : undefined),
})
const other = job({ name: 'other', run() {} })

const releasesOf = (items: readonly { release: string | null }[]) =>
  items.map(({ release }) => release)

function totalsOf({ points }: QueueCharts) {
  const keys = ['arrived', 'completed', 'rejected', 'failed'] as const
  return Object.fromEntries(
    keys.map((key) => [key, points.reduce((sum, each) => sum + each[key], 0)]),
  )
}

test('a percentile is within 9% from milliseconds to weeks', () => {
  for (const scale of [1, 977, 20_000_000]) {
    const histogram = {}
    for (let value = 100; value > 0; value -= 1) increment(histogram, binOf(value * scale))
    for (const percent of [50, 95])
      assert.ok(
        Math.abs(Number(percentileOf(histogram, percent / 100)) / (percent * scale) - 1) < 0.091,
      )
  }
})

test('two workers count each job and run once in every period, even after its row is deleted', async (t) => {
  const rig = await openRig(t)
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    async run(w, id) {
      await w.sleep('pause', '10ms')
      if (id === 'fraud') w.abort('fraud')
      await w.step('check', ({ fail }) => (id === 'broken' ? fail('broken') : undefined))
    },
  })
  const work = { jobs: [mail], workflows: [claim] }
  const workers = [await rig.start(work), await rig.start(work)] as const
  for (const worker of workers)
    for (const input of [1, 2, -1]) await worker.jobs.enqueue(mail, input)
  await rig.sql(`select hf.enqueue('mail', '3', version => 1)`)
  for (const id of ['good', 'fraud', 'broken']) await workers[0].workflows.start(claim, id)
  await eventually(async () => (await workers[0].settle()).remaining === 'none')
  for (const worker of workers) await worker.settle()

  for (const period of ['hour', 'day', 'week']) {
    const [jobs, runs] = [
      await rig.charts('mail', period),
      await rig.charts('workflow:claim', period),
    ]
    assert.deepEqual(totalsOf(jobs), { arrived: 7, completed: 5, rejected: 0, failed: 2 })
    assert.deepEqual(totalsOf(runs), { arrived: 3, completed: 1, rejected: 1, failed: 1 })
    for (const key of ['wait', 'duration'] as const)
      assert.ok([jobs, runs].every(({ points }) => points.some((each) => each[key].p95 !== null)))
    await rig.sql('delete from hf.job')
  }
})

test('the endings that a killed worker had not stored are counted from their rows', async (t) => {
  const rig = await openRig(t)
  const first = await rig.start({ jobs: [mail] })
  await first.settle()
  for (const input of [1, 2, -1]) await first.jobs.enqueue(mail, input)
  await first.settle()
  await first.drain()
  await rig.sql(`
    delete from hf.job_statistic;
    update hf.job_sample set taken_at = now() - interval '20 minutes'`)
  const totals = { arrived: 3, completed: 2, rejected: 0, failed: 1 }

  assert.deepEqual(totalsOf(await rig.charts('mail')), totals)

  // The next worker stores them.
  await (await rig.start({ jobs: [other] })).settle()
  await rig.sql('delete from hf.job')
  assert.deepEqual(totalsOf(await rig.charts('mail')), totals)
})

test('an ending that a worker and a sample place in different intervals counts once', () => {
  const intervals = [{ 'sampled-completed': 3, completed: 1 }, { completed: 1 }]
  assert.deepEqual(
    intervals.map((_, index) => countEndings(intervals, index, 'completed')),
    [2, 1],
  )
})

test('a backlog is seen to grow while every worker is down, and later to shrink', async (t) => {
  const rig = await openRig(t)
  const first = await rig.start({ jobs: [mail] })
  await first.settle()
  await first.drain()
  await rig.sql(`
    update hf.job_sample set taken_at = now() - interval '20 minutes';
    update hf.job_worker set seen_at = now() - interval '20 minutes';
    select hf.enqueue('mail', to_jsonb(n), version => 1) from generate_series(0, 99) as n;
    update hf.job set enqueued_at = now() - (input::text::int / 10) * interval '1 minute';
    update hf.job set wake_at = enqueued_at - interval '1 minute';
    insert into hf.job_statistic values ('60000', 'gone', now() - interval '2 hours', '{}', '{}', '{}')`)
  const readBacklog = async () =>
    (await rig.overview()).queues.find(({ name }) => name === 'mail')?.backlog ?? assert.fail()
  const assertCharts = async () => {
    const charts = await rig.charts('mail')
    assert.equal(totalsOf(charts)['arrived'], 100)
    assert.deepEqual(
      [...new Set(charts.points.map(({ backlog }) => backlog))],
      [0, 10, 20, 30, 40, 50, 60, 70, 80, 90, 100],
    )
  }

  await assertCharts()
  assert.deepEqual(await rig.problems(), ['mail orphaned 100'])
  assert.ok((await readBacklog()).perMinute > 0)

  // Any worker stores the sample, and deletes what no chart shows.
  await (await rig.start({ jobs: [other] })).settle()
  await assertCharts()
  assert.deepEqual(await rig.sql('select distinct name from hf.job_statistic'), [{ name: 'mail' }])

  await rig.sql('delete from hf.job where input::text::int >= 80')
  const { count, perMinute } = await readBacklog()
  assert.deepEqual([count, perMinute < 0], [80, true])
})

test('a backlog that a deploy has left behind is not growing, and its page shows that deploy', async (t) => {
  const rig = await openRig(t)
  const first = await rig.start({ jobs: [mail, other] })
  await first.jobs.override(mail, { pause: true })
  await first.settle()
  await first.drain()
  await rig.sql(`
    update hf.job_sample set taken_at = now() - interval '20 minutes';
    select hf.enqueue('mail', to_jsonb(n), version => 1) from generate_series(1, 60) as n;
    update hf.job set enqueued_at = now() - interval '3 minutes'`)
  await (await rig.start({ jobs: [other] }, 'v2')).settle()

  assert.partialDeepStrictEqual(await callConsole(rig.url, 'GET /api/overview', { name: 'mail' }), {
    queues: [{ isPaused: true, backlog: { count: 60, perMinute: 0 } }],
    workers: [{ release: 'v2', lacksName: true }],
    deploys: [
      { release: 'v1', lacksName: false },
      { release: 'v2', lacksName: true },
    ],
  })
})

test('a deploy and a rollback are marked, a restart is not, and a drain stores the last counts', async (t) => {
  const rig = await openRig(t)
  const start = async (release: string) => {
    const worker = await rig.start({ jobs: [mail] }, release)
    await worker.settle()
    return worker
  }
  const workers = [await start('v1'), await start('v2'), await start('v1')] as const
  assert.deepEqual(releasesOf((await rig.overview()).workers), ['v1', 'v2', 'v1'])
  await workers[0].jobs.enqueue(mail, 1)
  await eventually(
    async () => (await rig.sql(`select from hf.job where status = 'completed'`)).length > 0,
  )
  for (const worker of workers) await worker.drain()
  assert.deepEqual((await rig.overview()).workers, [])
  await (await start('v2')).drain()
  await start('v1')

  const charts = await rig.charts('mail')
  assert.deepEqual(releasesOf(charts.deploys), ['v1', 'v2', 'v1'])
  assert.equal(totalsOf(charts)['completed'], 1)
})
