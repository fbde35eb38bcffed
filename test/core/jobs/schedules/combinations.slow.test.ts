/**
 * Runs every form of schedule side by side in virtual time, and compares the slots that ran with a model.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, schedule, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { workerSystem } from '../../../../src/services/model/worker-system.ts'
import { simulatedSleep } from '../../../support/simulated-sleep.ts'

const MINUTE = 60_000
const PERIOD_MS = { cron: 240_000, interval: 250_000 }

/** The first run of each schedule takes this long, so that it misses slots. It ends between two slots. */
const SLOW_MINUTES = 14
const END_MINUTES = 23

const FORMS = (['declared', 'created'] as const).flatMap((origin) =>
  (['job', 'workflow'] as const).flatMap((kind) =>
    (['cron', 'interval'] as const).flatMap((clock) =>
      (['latest', 'skip', 'all'] as const).map((missed) => ({
        origin,
        kind,
        missed,
        name: [origin, kind, clock, missed].join('-'),
        periodMs: PERIOD_MS[clock],
        timing: {
          missed,
          ...(clock === 'cron' ? { cron: '*/4 * * * *' } : ({ every: '250s' } as const)),
          ...(missed === 'all' && { maxCatchUp: 2 }),
        },
      })),
    ),
  ),
)

/** Returns the slots that must run. Those of both clocks are the multiples of the period. */
function expectedSlots({ periodMs, missed }: (typeof FORMS)[number], startMs: number): number[] {
  const firstMs = (Math.floor(startMs / periodMs) + 1) * periodMs
  const later: number[] = []
  for (let ms = firstMs + periodMs; ms <= startMs + END_MINUTES * MINUTE; ms += periodMs)
    later.push(ms)
  const passed = later.filter((ms) => ms < firstMs + SLOW_MINUTES * MINUTE).length
  return [firstMs, ...later.slice(passed - { latest: 1, skip: 0, all: 2 }[missed])]
}

test('every form of schedule starts exactly the slots that `missed` keeps, once and in turn', async () => {
  const log = new Map<string, string[]>(FORMS.map(({ name }) => [name, []]))
  const note = (name: string, line: string): number => log.get(name)?.push(line) ?? 0
  const tokens = new Set<string>()
  let defaults = 0
  const input = z.object({
    name: z.string(),
    token: z.string().default(() => `t${(defaults += 1)}`),
  })
  const tick = job({
    name: 'tick',
    input,
    timeout: '2h',
    async run({ input: { name }, scheduledAt }) {
      if (note(name, `start ${scheduledAt?.getTime()}`) === 1)
        await simulatedSleep(SLOW_MINUTES * MINUTE)
      note(name, 'end')
    },
  })
  const flow = workflow({
    name: 'flow',
    input,
    id: () => 'unused',
    async run(w, { name, token }) {
      const count = await w.step('start', () => note(name, `start ${w.scheduledAt?.getTime()}`))
      tokens.add(`${w.id} ${token}`)
      if (count === 1) await w.sleep('slow', `${SLOW_MINUTES}m`)
      await w.step('end', () => note(name, 'end'))
    },
  })
  const schedules = FORMS.filter(({ origin }) => origin === 'declared').map(
    ({ name, kind, timing }) =>
      kind === 'job'
        ? schedule({ name, ...timing, job: tick, input: { name } })
        : schedule({ name, ...timing, workflow: flow, input: { name } }),
  )
  await using app = await startTestSystem(
    workerSystem({ jobs: [tick], workflows: [flow], schedules }),
  )
  const startMs = app.now().getTime()
  for (const { name, kind, timing } of FORMS.filter(({ origin }) => origin === 'created')) {
    const options = { ...timing, input: { name } }
    if (kind === 'job') await app.jobs.schedule(tick, name, options)
    else await app.workflows.schedule(flow, name, options)
  }

  await app.advance(`${END_MINUTES}m`)

  const runIds: string[] = []
  for (const form of FORMS) {
    const slots = expectedSlots(form, startMs)
    assert.deepEqual(
      log.get(form.name),
      slots.flatMap((ms) => [`start ${ms}`, 'end']),
      form.name,
    )
    const prefix = form.name + (form.origin === 'declared' ? ':' : '@')
    if (form.kind === 'workflow')
      runIds.push(...slots.map((ms) => prefix + new Date(ms).toISOString()))
  }
  for (const id of runIds)
    assert.equal((await app.workflows.get(flow, id))?.status, 'completed', id)
  // Each run has its own default, which stays the same in its replays.
  assert.equal(tokens.size, runIds.length)
  assert.equal(new Set([...tokens].map((each) => each.split(' ')[1])).size, runIds.length)
})

test('a slot neither replaces a failing run nor starts beside it, and keeps an early event', async () => {
  const started: string[] = []
  const flow = workflow({
    name: 'flow',
    id: () => 'unused',
    events: { go: z.string() },
    retry: ['150m'],
    async run(w) {
      await w.step('flaky', ({ attempt }) => {
        if (attempt === 1 && started.push(w.id) === 1) throw new RangeError('no such month')
      })
      return w.wait('go', 'go', { timeout: '1s' })
    },
  })
  await using app = await startTestSystem(workerSystem({ workflows: [flow] }), {
    allow: { errors: [{ operation: 'worker:flow/flaky', error: /no such month/ }] },
  })
  const hourMs = 60 * MINUTE
  const idAt = (hours: number): string =>
    `acme@${new Date((firstHour + hours) * hourMs).toISOString()}`
  const firstHour = Math.floor(app.now().getTime() / hourMs)
  await app.workflows.schedule(flow, 'acme', { every: '1h', missed: 'latest' })
  await app.workflows.send(flow, idAt(1), 'go', 'early')

  await app.advance('220m')
  assert.equal(await app.workflows.unschedule(flow, 'acme'), true)
  await app.advance('2h')

  assert.deepEqual(started, [idAt(1), idAt(3)])
  assert.equal((await app.workflows.get(flow, idAt(1)))?.result?.payload, 'early')
})

test('a declared schedule starts work for another worker, and waits for it', async () => {
  const elsewhere = job({ name: 'elsewhere', input: z.int() })
  const flow = workflow({ name: 'flow', input: z.int(), id: () => 'unused' })
  const schedules = [
    schedule({ name: 'feed', every: '1m', job: elsewhere, input: 7 }),
    schedule({ name: 'report', every: '1m', workflow: flow, input: 8 }),
  ]
  await using app = await startTestSystem(workerSystem({ schedules }))

  await app.advance('125s')

  // The worker replaces both the deadline of 0 and the assumed retention with its own.
  const rows = await app.sql('worker')`
    select name, input, checkpoint->'timeoutMs' as deadline from hf.job
    where context->'assumedRetentionMs' is not null order by name`
  assert.deepEqual(rows, [
    { name: 'elsewhere', input: 7, deadline: null },
    { name: 'workflow:flow', input: 8, deadline: 0 },
  ])
})

test('tenants have their own schedules and runs under one ID', async () => {
  const inputs: string[] = []
  const flow = workflow({
    name: 'flow',
    input: z.string(),
    id: () => 'unused',
    run: (w, input) => w.step('note', () => void inputs.push(input)),
  })
  await using app = await startTestSystem(workerSystem({ workflows: [flow] }))
  for (const tenant of ['a', 'b', 'c'])
    await app.workflows.schedule(flow, 'same', { every: '1h', input: tenant, tenant })
  await app.workflows.unschedule(flow, 'same', { tenant: 'b' })

  await app.advance('1h')

  assert.deepEqual(inputs.toSorted(), ['a', 'c'])
})

test('an invalid input of a declared schedule fails the start', async () => {
  const count = job({ name: 'count', input: z.int(), run: () => {} })
  const schedules = [schedule({ name: 'feed', every: '1m', job: count, input: 0.5 })]

  await assert.rejects(
    startTestSystem(workerSystem({ jobs: [count], schedules })),
    /schedule of 'count'/,
  )
})

test('the next slot of a declared schedule replaces a failing job, unless that has onFailed', async () => {
  const slots = { plain: new Set<number>(), guarded: new Set<number>() }
  const jobs = (['plain', 'guarded'] as const).map((name) =>
    job({
      name,
      retry: ['1d'],
      ...(name === 'guarded' && { onFailed: () => {} }),
      run: ({ scheduledAt }) => {
        slots[name].add(Number(scheduledAt))
        throw new RangeError('no such month')
      },
    }),
  )
  const schedules = jobs.map((each) =>
    schedule({ name: each.name, every: '1h', missed: 'latest', job: each }),
  )
  const errors = jobs.map(({ name }) => ({ operation: `worker#${name}`, error: /no such month/ }))
  await using app = await startTestSystem(workerSystem({ jobs, schedules }), { allow: { errors } })

  await app.advance('2h')

  assert.deepEqual([slots.plain.size, slots.guarded.size], [2, 1])
})

test('advance-drops-no-slot-by-default: it runs every occurrence on time', async () => {
  const lateMs: number[] = []
  const run = ({ scheduledAt }: { scheduledAt: Date }): void =>
    void lateMs.push(Date.now() - scheduledAt.getTime())
  await using app = await startTestSystem(
    workerSystem({ schedules: [schedule({ name: 'hourly', every: '1h', run })] }),
  )

  await app.advance('105h')

  assert.equal(lateMs.length, 105)
  assert.ok(Math.max(...lateMs) < MINUTE)
})
