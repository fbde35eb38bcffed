/**
 * Jobs and steps share a quota (`core/queue/quotas.ts`).
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, type Quota, quota, workflow, type WorkflowSteps } from 'holdfast'
import { z } from 'zod'
import { quotaIdOf } from '../../../src/core/queue/quotas.ts'
import { assertCovered, range } from '../../conformance/work-queue/rig.ts'
import { byLevel } from '../../support/level.ts'
import { openQuotaRig } from './quota-rig.ts'

type Rig = Awaited<ReturnType<typeof openQuotaRig>>

const SECOND = 1_000
const MINUTE = 60 * SECOND

const byId = { input: z.string(), id: (id: string) => id }
const onePerMinute = quota({ name: 'provider', max: 1, per: '1m' })

/** A workflow with one step, which calls the provider. */
const declareCaller = (rig: Rig, rate: Quota, options: { readonly deadline?: '90s' } = {}) =>
  workflow({
    name: 'ask',
    ...byId,
    ...options,
    run: (w, id) => w.step('call', () => rig.call(id), { rate }),
  })

async function startAll(rig: Rig, declared: ReturnType<typeof declareCaller>, ids: string) {
  for (const id of ids.split(' ')) {
    await rig.workflows.start(declared, id)
    await rig.time.notify()
  }
}

/** Lets two jobs and a workflow, each with a backlog, compete for a quota during some of its periods. */
async function compete(rig: Rig, rate: Quota, workers: number, periods: number): Promise<void> {
  const jobs = ['mail', 'sms'].map((name) => job({ name, rate, run: () => rig.call(name) }))
  const ask = declareCaller(rig, rate)
  for (const _ of range(workers)) await rig.addWorker({ jobs, workflows: [ask] })
  for (const n of range((rate.max ?? 1) * periods)) {
    for (const each of jobs) await rig.jobs.enqueue(each, n)
    await rig.workflows.start(ask, `ask ${n}`)
  }
  await rig.time.notify()
  await rig.time.advanceUntil(() => rig.time.nowMs >= periods * rate.perMs)
}

test('20 workers and three names stay within a quota, and use 90% of it', async () => {
  await using rig = await openQuotaRig()
  const periods = byLevel({ push: 9, full: 50 })
  await compete(rig, quota({ name: 'provider', max: 10, per: '2s' }), 20, periods)

  assert.equal(rig.peak(2 * SECOND), 10)
  assert.ok(rig.calls.length >= 9 * periods, `${rig.calls.length} calls`)
  await assertCovered(rig.db, 'job')
})

for (const limit of ['max', 'maxPerKey'])
  test(`no name is starved by the backlog of another behind the same \`${limit}\``, async () => {
    await using rig = await openQuotaRig()
    await compete(rig, quota({ name: 'provider', [limit]: 1, per: '2s' }), 1, 50)

    const names = rig.labels().map((label) => label.split(' ')[0])
    assert.deepEqual(new Set(names.slice(1)), new Set(['mail', 'sms', 'ask']))
  })

test('a job and a step of one tenant share its part, and hold back no other tenant', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', maxPerKey: 2, per: '1m' })
  const mail = job({ name: 'mail', rate, run: ({ tenant }) => rig.call(`${tenant} mail`) })
  const ask = declareCaller(rig, rate)
  await rig.addWorker({ jobs: [mail], workflows: [ask] })
  await rig.jobs.enqueue(mail, 0, { tenant: 'a' })
  await rig.time.notify()
  for (const id of ['a 1', 'a 2', 'a 3', 'b 1']) {
    await rig.workflows.start(ask, id, { tenant: id.slice(0, 1) })
    await rig.time.notify()
  }
  assert.deepEqual(rig.labels(), ['a mail', 'a 1', 'b 1'])

  await rig.time.advanceUntil(() => rig.calls.length === 5)
  assert.equal(rig.peak(MINUTE, 'a'), 2)
})

test('a run waits without a slot, an attempt or a replay, and keeps its place after a deploy', async () => {
  await using rig = await openQuotaRig()
  let executions = 0
  const ask = workflow({
    name: 'ask',
    ...byId,
    concurrency: 1,
    retry: { maxAttempts: 1 },
    async run(w, id) {
      executions += 1
      if (id === 'free') return w.step('other', () => rig.call(id))
      return w.step('call', ({ attempt }) => rig.call(`${id}${attempt}`), { rate: onePerMinute })
    },
  })
  const old = await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c d free')
  await rig.time.advance(10 * SECOND, 5)
  assert.deepEqual([rig.labels(), executions], [['a1', 'free'], 5])

  old.isFrozen = true
  await rig.addWorker({ workflows: [ask] })
  for (const count of [3, 4, 5]) await rig.time.advanceUntil(() => rig.calls.length === count)
  assert.deepEqual(rig.labels(), ['a1', 'free', 'b1', 'c1', 'd1'])
  assert.equal(rig.peak(MINUTE - SECOND), 2)
})

test('the runs that come from the line of a quota share the slots of their workflow', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 2, per: '5s' })
  const running = { now: 0, peak: 0 }
  const work = async (): Promise<void> => {
    running.peak = Math.max(running.peak, (running.now += 1))
    await rig.time.sleep(SECOND)
    running.now -= 1
    rig.call('')
  }
  const ask = workflow({
    name: 'ask',
    ...byId,
    concurrency: 1,
    run: (w, id) => w.step('call', work, id.startsWith('free') ? {} : { rate }),
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c d e f free1 free2 free3 free4 free5 free6 free7 free8')
  await rig.time.advanceUntil(() => rig.calls.length === 14)
  assert.equal(running.peak, 1)
})

test('a run keeps its place for its next step, so it ends before the runs behind it begin', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '5s' })
  const work = async (id: string): Promise<void> => {
    rig.call(id)
    await rig.time.sleep(2 * SECOND)
  }
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      for (const step of ['first', 'second']) await w.step(step, () => work(id), { rate })
    },
  })
  await rig.addWorker({ workflows: [ask] })
  for (const id of ['a', 'b', 'c']) {
    await startAll(rig, ask, id)
    await rig.time.advance(100)
  }
  await rig.time.advanceUntil(() => rig.calls.length === 6)

  assert.equal(rig.labels().join(' '), 'a a b b c c')
})

test('a run that has only asked for a permit does not give up its slot, however long that took', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 100, per: '1s' })
  const run = (w: Pick<WorkflowSteps, 'step'>) => w.step('call', () => rig.call(''), { rate })
  const ask = workflow({ name: 'ask', ...byId, concurrency: 1, run })
  const worker = await rig.addWorker({ workflows: [ask] })
  worker.intercept = async (text, send) => {
    if (text.includes('take_permits')) await rig.time.sleep(2 * SECOND)
    return send()
  }
  await startAll(rig, ask, 'a b c')
  await rig.time.advance(SECOND, 15)

  assert.equal(rig.calls.length, 3)
})

test('each retry and each compensation counts, and two quotas do not block each other', async () => {
  await using rig = await openQuotaRig()
  const work = ({ attempt }: { readonly attempt: number }): void => {
    rig.call(`a${attempt}`)
    if (attempt === 1) throw new Error('The provider is down.')
  }
  const other = quota({ name: 'other', max: 1, per: '10s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      if (id !== 'a') return w.step('other', () => rig.call(`other ${id}`), { rate: other })
      await w.step('call', work, { rate: onePerMinute, compensate: () => rig.call('a undo') })
      return w.abort('unwanted')
    },
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c')
  for (const count of [4, 5]) await rig.time.advanceUntil(() => rig.calls.length === count)

  assert.deepEqual(rig.labels(), ['a1', 'other b', 'other c', 'a2', 'a undo'])
  assert.equal(rig.peak(MINUTE, 'a'), 1)
})

const INTERRUPTIONS = {
  'a cancellation': (rig: Rig, ask: ReturnType<typeof declareRacer>) =>
    rig.workflows.cancel(ask, 'b'),
  'an event': (rig: Rig, ask: ReturnType<typeof declareRacer>) =>
    rig.workflows.send(ask, 'b', 'stop', null),
}

const declareRacer = (rig: Rig, timeout: '5s' | '1d') =>
  workflow({
    name: 'ask',
    ...byId,
    events: { stop: z.null() },
    async run(w, id) {
      const call = w.step('call', () => rig.call(id), { rate: onePerMinute })
      await Promise.race([call, w.wait('stop', 'stop', { timeout })])
    },
  })

for (const [name, interrupt] of Object.entries(INTERRUPTIONS))
  test(`${name} reaches a waiting run before its turn`, async () => {
    await using rig = await openQuotaRig()
    const ask = declareRacer(rig, '1d')
    await rig.addWorker({ workflows: [ask] })
    await startAll(rig, ask, 'a b')
    await interrupt(rig, ask)
    await rig.time.notify()

    assert.notEqual((await rig.workflows.get(ask, 'b'))?.endedAt, undefined)
    assert.deepEqual(rig.labels(), ['a'])
  })

test('a timer fires in time if it is due before the quota has room', async () => {
  await using rig = await openQuotaRig()
  const ask = declareRacer(rig, '5s')
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b')
  await rig.time.advance(SECOND, 7)

  assert.equal((await rig.workflows.get(ask, 'b'))?.status, 'completed')
})

test('a timer fires in time behind a backlog, although the quota has room before', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '2s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      const call = w.step('call', () => rig.call(id), { rate })
      await (id === 'racer' ? Promise.race([call, w.sleep('limit', '5s')]) : call)
    },
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c d e f racer')

  await rig.time.advanceUntil(async () => (await rig.workflows.get(ask, 'racer'))?.endedAt)

  assert.ok(rig.time.nowMs >= 5 * SECOND && rig.time.nowMs < 5_100, `${rig.time.nowMs} ms`)
  await assertCovered(rig.db, 'job')
})

test('waiting-keeps-its-place: a run whose timers keep firing still gets its turn', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '5s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      const call = w.step('call', () => rig.call(id), { rate })
      if (id === 'b') for (const n of range(3)) await w.sleep(`tick ${n}`, '1s')
      await call
    },
  })
  await rig.addWorker({ workflows: [ask] })
  for (const id of ['a', 'b', 'c', 'd']) {
    await startAll(rig, ask, id)
    await rig.time.advance(10)
  }

  await rig.time.advanceUntil(() => rig.calls.length === 4)

  assert.equal(rig.labels().join(' '), 'a b c d')
})

test('a priority applies in the line of a quota, also after the run has slept', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '5s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      if (id === 'high') await w.sleep('rest', '1s')
      await w.step('call', () => rig.call(id), { rate })
    },
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'first')
  for (const [id, priority] of Object.entries({ low: -1, usual: 0, high: 1, urgent: 100 })) {
    await rig.workflows.start(ask, id, { priority })
    await rig.time.notify()
  }

  await rig.time.advanceUntil(() => rig.calls.length === 5)

  assert.equal(rig.labels().join(' '), 'first urgent high usual low')
})

for (const limit of ['max', 'maxPerKey'])
  test(`lines-precede-direct-permits: a new run does not take the room under \`${limit}\` from one that waits`, async () => {
    await using rig = await openQuotaRig()
    const ask = declareCaller(rig, quota({ name: 'provider', [limit]: 1, per: '10s' }))
    const slow = await rig.addWorker({ workflows: [ask] })
    await startAll(rig, ask, 'a waiting')
    await rig.time.advance(10_400)
    // The quota has room from 10.5 seconds on. A new run arrives before the line has claimed.
    slow.isFrozen = true
    await rig.time.advance(500)
    await rig.workflows.start(ask, 'new')
    await rig.db.query(`update hf.job_turn set turn_at = now() + '1s' where line <> 'workflow:ask'`)
    await rig.addWorker({ workflows: [ask] })

    assert.deepEqual(rig.labels(), ['a', 'waiting'])
  })

test('busy-items-take-turns: a run with a step in flight shares a quota with the backlog of another tenant', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '1s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      const call = (n: number) => w.step(`call ${n}`, () => rig.call(id.slice(0, 4)), { rate })
      if (id !== 'wide') return call(0)
      await Promise.all([w.step('slow', () => rig.time.sleep(MINUTE)), ...range(9).map(call)])
    },
  })
  await rig.addWorker({ workflows: [ask] })
  for (const n of range(12)) await startAll(rig, ask, `line${n}`)
  await rig.workflows.start(ask, 'wide', { tenant: 'other' })

  await rig.time.advanceUntil(() => rig.calls.length === 12)

  // The exact order depends on the jitter.
  const { length } = rig.labels().filter((label) => label === 'wide')
  assert.ok(length >= 3 && length <= 6, rig.labels().join(' '))
})

test('unused-permits-are-returned: a job that moves to another key uses none of its rate', async () => {
  await using rig = await openQuotaRig()
  const options = { name: 'mail', rate: { max: 2, per: '1h' } } as const
  for (const n of range(2)) await rig.jobs.enqueue(job<number>(options), n)

  await rig.addWorker({ jobs: [job<number>({ ...options, key: String, run: () => rig.call('') })] })

  await rig.time.advanceUntil(() => rig.calls.length === 2)
})

test('a run that needs two quotas is not kept from one by the backlog of the other', async () => {
  await using rig = await openQuotaRig()
  const busy = quota({ name: 'busy', max: 1, per: '4s' })
  const spare = quota({ name: 'spare', max: 1, per: '6s' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      const call = (rate: Quota) =>
        w.step(rate.quota, () => rig.call(`${id} ${rate.quota}`), { rate })
      const rates = { first: [spare], racer: [busy, spare] }[id] ?? [busy]
      await Promise.race(rates.map(call))
    },
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'first a b c d e racer')

  await rig.time.advance(SECOND, 10)

  assert.ok(rig.labels().includes('racer spare'), rig.labels().join())
})

test('a run that a worker of version 0.4 has put into a line waits there with its priority', async () => {
  await using rig = await openQuotaRig()
  const ask = declareCaller(rig, onePerMinute)
  await rig.workflows.start(ask, 'a', { priority: 7 })

  await rig.db.query(`update hf.job set status = 'ready', priority = $1`, [quotaIdOf(onePerMinute)])

  const { rows } = await rig.db.query('select priority, hf.job_line(job) as line from hf.job')
  assert.deepEqual(rows, [{ priority: 7, line: 'workflow:ask -770715476' }])
  await assertCovered(rig.db, 'job')
})

test('the end of a child reaches a waiting run before its turn', async () => {
  await using rig = await openQuotaRig()
  const child = workflow({ name: 'child', ...byId, run: (w) => w.sleep('rest', '5s') })
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      const call = w.step('call', () => rig.call(id), { rate: onePerMinute })
      await Promise.race([call, w.child('child', child, id)])
    },
  })
  await rig.addWorker({ workflows: [ask, child] })
  await startAll(rig, ask, 'a b')
  await rig.time.advance(SECOND, 20)

  assert.equal((await rig.workflows.get(ask, 'b'))?.status, 'completed')
})

test('a run whose deadline comes before the quota has room notices that it was raised', async () => {
  await using rig = await openQuotaRig()
  const declare = (max: number) =>
    declareCaller(rig, quota({ name: 'provider', max, per: '1h' }), { deadline: '90s' })
  const old = await rig.addWorker({ workflows: [declare(1)] })
  await startAll(rig, declare(1), 'a b')
  old.isFrozen = true
  await rig.addWorker({ workflows: [declare(2)] })
  await rig.time.advanceUntil(() => rig.time.nowMs >= 80 * SECOND)

  assert.deepEqual(rig.labels(), ['a', 'b'])
})

test('newer runs that fill `concurrency.max` leave the line of a quota its turns', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '2s' })
  const work = async (id: string): Promise<void> => {
    rig.call(id)
    await rig.time.sleep(730)
  }
  const ask = workflow({
    name: 'ask',
    ...byId,
    concurrency: { max: 1 },
    run: (w, id) => w.step('call', () => work(id), id.startsWith('free') ? {} : { rate }),
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, ['a', 'b', ...range(12).map((n) => `free${n}`)].join(' '))
  await rig.time.advanceUntil(() => rig.calls.length === 14)

  assert.ok(rig.labels().indexOf('b') < 7, rig.labels().join(' '))
})

test('unused-permits-are-returned: runs that have passed their deadlines use none of the quota', async () => {
  await using rig = await openQuotaRig()
  const ask = declareCaller(rig, onePerMinute, { deadline: '90s' })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c d e')
  await rig.time.advanceUntil(() => rig.time.nowMs >= 100 * SECOND)
  await startAll(rig, ask, 'late')
  await rig.time.advanceUntil(() => rig.time.nowMs >= 170 * SECOND)

  assert.deepEqual(rig.labels(), ['a', 'b', 'late'])
})

test('each-step-attempt-has-a-permit: a permit that is older than a lease starts nothing', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, per: '10s' })
  const ask = declareCaller(rig, rate)
  const mail = job({ name: 'mail', rate, run: () => rig.call('mail') })
  const worker = await rig.addWorker({ jobs: [mail], workflows: [ask] })
  let isDelayed = false
  worker.intercept = async (text, send) => {
    const result = await send()
    if (isDelayed || !text.includes('take_permits')) return result
    isDelayed = true
    await rig.time.sleep(28 * SECOND)
    return result
  }
  await startAll(rig, ask, 'a')
  await rig.jobs.enqueue(mail, 0)
  await rig.time.advanceUntil(() => rig.calls.length === 2)

  assert.equal(rig.peak(10 * SECOND), 1)
})

test('a run that has crashed in a later step does not wait for the quota again', async () => {
  await using rig = await openQuotaRig()
  const ask = workflow({
    name: 'ask',
    ...byId,
    async run(w, id) {
      await w.step('call', () => rig.call(id), { rate: onePerMinute })
      await w.step('tool', async ({ attempt }) => {
        if (id === 'b' && attempt === 1) await new Promise(() => {})
      })
    },
  })
  const first = await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b c')
  await rig.time.advanceUntil(() => rig.calls.length === 2)
  first.isFrozen = true
  await rig.addWorker({ workflows: [ask] })
  await rig.time.advance(SECOND, 30)

  assert.equal((await rig.workflows.get(ask, 'b'))?.status, 'completed')
  const { rows } = await rig.db.query(`select from hf.job where run_id = 'c' and status = 'ready'`)
  assert.deepEqual([rig.labels(), rows.length], [['a', 'b'], 1])
})

test('a step refuses a rate that is not a quota', async () => {
  await using rig = await openQuotaRig()
  const options: object = { rate: { max: 1, per: '1m' } }
  const run = (w: Pick<WorkflowSteps, 'step'>) => w.step('call', () => rig.call(''), options)
  const ask = workflow({ name: 'ask', ...byId, run })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a')

  const { rows } = await rig.db.query('select error from hf.job')
  assert.match(String(rows[0]?.['error']), /must be a result of `quota/)
})

test('a workflow cannot use two quotas with one name and different limits', async () => {
  await using rig = await openQuotaRig()
  const ask = workflow({
    name: 'ask',
    ...byId,
    run(w, id) {
      const rate = quota({ name: 'provider', maxPerKey: id === 'free' ? 2 : 100, per: '1h' })
      return w.step('call', () => rig.call(id), { rate })
    },
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'pro free pro2')

  assert.deepEqual(rig.labels(), ['pro', 'pro2'])
  assert.match((await rig.workflows.get(ask, 'free'))?.error ?? '', /two quotas are named/)
})

test('an erased run leaves its key neither in a line nor among the starts, which still count', async () => {
  await using rig = await openQuotaRig()
  const rate = quota({ name: 'provider', max: 1, maxPerKey: 1, per: '1h' })
  const ask = workflow({
    name: 'ask',
    ...byId,
    key: (id) => `${id}@example.com`,
    run: (w, id) => w.step('call', () => rig.call(id), { rate }),
  })
  await rig.addWorker({ workflows: [ask] })
  await startAll(rig, ask, 'a b')
  await rig.workflows.cancel(ask, 'b')
  await rig.time.notify()
  assert.equal((await rig.workflows.erase(ask, { id: ['a', 'b'] })).changed, 2)

  const { rows } = await rig.db.query(
    'select job_turn::text as row from hf.job_turn union all select job_start::text from hf.job_start',
  )
  assert.doesNotMatch(JSON.stringify(rows), /example/)
  await startAll(rig, ask, 'c')
  assert.deepEqual(rig.labels(), ['a'])
})
