/** The client, the command line and the console have one word for each state, and count the same work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job, workflow } from 'holdfast'
import { z } from 'zod'
import { JOB_STATUSES } from '../../src/core/model/jobs/job-client.ts'
import { WORKFLOW_STATUSES } from '../../src/core/model/workflows/workflow-client.ts'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { callConsole, openRig } from './overview/rig.ts'

const service = 'worker'
const mail = job({ name: 'mail', concurrency: { max: 2 }, run() {} })

function fail(): never {
  throw new Error('The vendor is down.')
}

/** Waits until each key of the result equals its value. */
const untilReached = (read: () => Promise<object>) =>
  eventually(async () => {
    for (const [wanted, status] of Object.entries(await read())) assert.equal(status, wanted)
  })

test('work in every status has the same word everywhere, and each count is the length of its list', async (t) => {
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  t.after(() => release())
  const rig = await openRig(t)
  const environment = { DATABASE_URL: rig.url }
  // The input of each job, and the ID of each run, is the status that it reaches.
  const task = job({
    name: 'task',
    input: z.string(),
    retry: ['1h'],
    run(context) {
      if (context.input === 'retrying') fail()
      if (context.input === 'failed') return context.fail('no')
      if (context.input === 'parked') return context.fail('no')
      return context.input === 'running' ? held : undefined
    },
    onFailed: ({ input }) => (input === 'parked' ? fail() : undefined),
  })
  const flow = workflow({
    name: 'flow',
    input: z.string(),
    id: (id) => id,
    async run(w, id) {
      if (id === 'parked') throw new TypeError('a bug')
      if (id === 'running') await w.step('work', () => held)
      if (id === 'waiting' || id === 'abandoned') await w.sleep('nap', '1h')
      if (id === 'retrying') await w.step('call', fail, { retry: ['1h'] })
      if (id.startsWith('compensat'))
        await w.step('hold', () => {}, {
          compensate: () => (id === 'compensating' ? held : undefined),
        })
      if (id.startsWith('compensat') || id === 'failed')
        await w.step('pay', (context) => context.fail('declined'))
    },
  })
  await rig.start({ jobs: [task], workflows: [flow] })
  const client = connect({ environment })
  t.after(() => client.close())
  const { jobs, workflows } = client

  const jobStatuses = async () =>
    Object.fromEntries((await jobs.list(task)).items.map(({ input, status }) => [input, status]))
  const runStatuses = async () =>
    Object.fromEntries((await workflows.list(flow)).items.map(({ id, status }) => [id, status]))
  await jobs.enqueue(task, 'running', { uniqueKey: 'one' })
  for (const each of ['retrying', 'parked', 'completed', 'failed']) await jobs.enqueue(task, each)
  await jobs.enqueue(task, 'scheduled', { delay: '1h' })
  await jobs.cancel(task, (await jobs.enqueue(task, 'canceled', { delay: '1h' })).id)
  for (const each of WORKFLOW_STATUSES) if (each !== 'ready') await workflows.start(flow, each)
  await callConsole(rig.url, 'POST /api/workflow/abandon', {
    service,
    name: 'flow',
    id: 'abandoned',
    reason: 'A test.',
  })
  await untilReached(jobStatuses)
  await untilReached(runStatuses)
  await jobs.enqueue(task, 'blocked', { uniqueKey: 'one' })
  // Parked and blocked work would be offered to the worker again.
  await eventually(async () => {
    const postponed = await rig.sql(
      `update hf.job set wake_at = now() + interval '1 hour' where status in ('parked', 'blocked') returning id`,
    )
    assert.equal(postponed.length, 3)
  })
  // No worker takes work whose version is newer than its own.
  await jobs.enqueue(task, 'ready', { delay: '1h' })
  await workflows.start(flow, 'ready', { delay: '1h' })
  await rig.sql(`update hf.job set status = 'ready', version = 2 where input::text = '"ready"'`)

  const kinds = [
    { kind: 'jobs', name: 'task', statuses: JOB_STATUSES, overview: await jobs.overview(task) },
    {
      kind: 'workflows',
      name: 'flow',
      statuses: WORKFLOW_STATUSES,
      overview: await workflows.overview(flow),
    },
  ] as const
  for (const { kind, name, statuses, overview } of kinds) {
    const one = { count: 1, isCapped: false }
    assert.deepEqual(overview.counts, Object.fromEntries(statuses.map((each) => [each, one])))
    const { counts } = await callConsole(rig.url, `GET /api/${kind}/counts`, { name })
    for (const { status, ...tab } of counts.filter((each) => !each.status.endsWith('finished'))) {
      const { items } = await callConsole(rig.url, `GET /api/${kind}`, {
        name,
        ...(status !== 'all' && { status }),
      })
      assert.deepEqual(tab, { count: items.length, isCapped: false }, `${kind} ${status}`)
    }
    for (const status of statuses) {
      const { items } = await callConsole(rig.url, `GET /api/${kind}`, { name, status })
      assert.deepEqual(
        items.map((each) => [each.status, each.inputPreview]),
        [[status, `"${status}"`]],
      )
      const { out } = await runCli([kind, 'list', '--status', status], environment, 'docs')
      assert.match(out, new RegExp(`^${name} +${items[0]?.id} +${status}\\b`))
    }
  }
  for (const status of JOB_STATUSES)
    assert.partialDeepStrictEqual((await jobs.list(task, { status })).items, [{ status }])
  for (const status of WORKFLOW_STATUSES) {
    const [run, other] = (await workflows.list(flow, { status })).items
    const hasError = status === 'retrying' || status === 'parked'
    assert.deepEqual(
      [run?.id, run?.status, run?.error !== undefined, other],
      [status, status, hasError, undefined],
    )
  }
  assert.deepEqual(await rig.problems(), [
    'task failed 1',
    'task parked 1',
    'task retrying 1',
    'workflow:flow compensated 1',
    'workflow:flow failed 1',
    'workflow:flow parked 1',
    'workflow:flow retrying 1',
  ])
  assert.equal((await callConsole(rig.url, 'GET /api/errors/count')).count, 7)
})

test('`overview` reports the overrides and the workers of a name, and a tenant sees only its own', async (t) => {
  const rig = await openRig(t)
  const environment = { DATABASE_URL: rig.url }
  const worker = await rig.start({ jobs: [mail] })
  await eventually(async () => (await worker.jobs.overview(mail)).workers === 1)
  await worker.drain()
  const client = connect({ environment })
  t.after(() => client.close())
  const { jobs } = client
  await jobs.enqueue(mail, undefined, { tenant: 'acme' })
  await jobs.enqueue(mail)
  await jobs.override(mail, { pause: true }, { tenant: 'acme' })
  const limit = (concurrency: string) =>
    runCli(
      ['overrides', 'set', 'mail', '--concurrency', concurrency, '--for=1h', '--reason=test'],
      environment,
      'docs',
    )
  assert.match((await limit('20')).errors, /20 is above the 2 that mail declares/)
  assert.match((await limit('1')).out, /^mail {2}concurrency 1/)

  const limits = { concurrency: 1, rate: null }
  assert.partialDeepStrictEqual(await jobs.overview(mail), {
    counts: { ready: { count: 2 } },
    isPaused: false,
    limits,
    workers: 0,
  })
  assert.partialDeepStrictEqual(await jobs.overview(mail, { tenant: 'acme' }), {
    counts: { ready: { count: 1 } },
    isPaused: true,
    limits,
  })
  const { targets } = await callConsole(rig.url, 'GET /api/overrides')
  assert.deepEqual(
    targets.map(({ label }) => label),
    ['mail (job)'],
  )
})

test('a count stops at its bound, and a range of time narrows counts, lists and changes alike', async (t) => {
  const rig = await openRig(t)
  await (await rig.start({ jobs: [mail] })).drain()
  await rig.sql(`
    insert into hf.job (name, tenant, id, status, wake_at, enqueued_at)
    select 'mail', '', gen_random_uuid(), 'ready', now(), timestamptz '2026-01-01T00:00Z' + n * interval '1 minute'
    from generate_series(1, 1001) as n`)
  const countReady = async (filter: object) =>
    (await callConsole(rig.url, 'GET /api/jobs/counts', filter)).counts.find(
      ({ status }) => status === 'ready',
    )
  const range = { createdAfter: '2026-01-01T00:02Z', createdBefore: '2026-01-01T00:05Z' }

  assert.deepEqual(await countReady({}), { status: 'ready', count: 1_000, isCapped: true })
  assert.deepEqual(await countReady(range), { status: 'ready', count: 3, isCapped: false })
  assert.equal((await callConsole(rig.url, 'GET /api/jobs', range)).items.length, 3)
  const change = { service, name: 'mail', all: true, dryRun: true, ...range }
  assert.match(
    (await callConsole(rig.url, 'POST /api/jobs/cancel', change)).message,
    /cancel 3 jobs/,
  )
})

test('a list shows the dates and the Temporal values of an input as their text', async (t) => {
  const rig = await openRig(t)
  await rig.start({ jobs: [mail] })
  const client = connect({ environment: { DATABASE_URL: rig.url } })
  t.after(() => client.close())
  const input = [new Date(0), Temporal.PlainDate.from('2027-03-01'), String.raw`\u002d`]
  await client.jobs.enqueue(job({ name: 'mail', input: z.array(z.unknown()) }), input)

  const { items } = await callConsole(rig.url, 'GET /api/jobs', { name: 'mail' })

  assert.equal(items[0]?.inputPreview, JSON.stringify(input))
})
