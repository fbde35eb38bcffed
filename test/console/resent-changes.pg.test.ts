/** A browser resends a POST whose connection has broken, and a dialog can outlive the state that it shows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import type { EndingContext } from '../../src/core/model/attempt-ending.ts'
import { eventually } from '../support/eventually.ts'
import { callConsole, openRig } from './overview/rig.ts'

const STALE = { actual: 409, message: /has changed since it was shown/ }
const MISSING = { actual: 400, message: /needs the 'revision'/ }
const ONCE = { retry: { maxAttempts: 1 } }
const SLOWLY = { retry: ['1h', '1h', '1h'] } as const

test('a change applies only to the state that the operator has seen', async (t) => {
  const rig = await openRig(t)
  const starts: string[] = []
  const countStarts = (name: string) => starts.filter((each) => each === name).length
  function pay(name: string, { fail }: Pick<EndingContext, 'fail'>) {
    starts.push(name)
    if (!/retrying|unknown/.test(name)) return fail('The bank has declined.')
    throw new Error('The bank is down.')
  }
  const input = z.string()
  const jobs = ['one', 'all', 'group'].flatMap((way) =>
    Object.entries({ failed: ONCE, retrying: SLOWLY }).map(([state, options]) => {
      const name = `${way}-${state}`
      return {
        way,
        name,
        declared: job({ name, input, ...options, run: (context) => pay(name, context) }),
      }
    }),
  )
  const runs = Object.entries({
    failed: ONCE,
    retrying: SLOWLY,
    unknown: { ...ONCE, pivot: true as const },
    group: ONCE,
  }).map(([name, options]) => ({
    name,
    declared: workflow({
      name,
      input,
      id: (id) => id,
      run: async (w) => void (await w.step('pay', (context) => pay(name, context), options)),
    }),
  }))
  const child = job({ name: 'child', input, ...ONCE, run: (context) => pay('child', context) })
  const parent = workflow({
    name: 'parent',
    input,
    id: (id) => id,
    run: (w) => w.child('pay', child, 'a').then(() => undefined),
  })
  runs.push({ name: 'parent', declared: parent })
  const worker = await rig.start({
    jobs: [child, ...jobs.map(({ declared }) => declared)],
    workflows: runs.map(({ declared }) => declared),
  })
  const settle = () =>
    eventually(async () => {
      const due = await rig.sql(
        `select from hf.job where status in ('ready', 'running') or wake_at <= now()`,
      )
      return due.length === 0
    }, 'no work is due')
  const call = callConsole.bind(undefined, rig.url)

  /** The work fails again between the two requests. */
  async function sendTwice(
    name: string,
    route: Parameters<typeof call>[0],
    target: object,
    revision?: string,
  ) {
    const expected = countStarts(name) + 1
    await assert.rejects(call(route, target), MISSING)
    await call(route, { ...target, revision })
    await settle()
    assert.equal(countStarts(name), expected)
    const resent = call(route, { ...target, revision })
    await ('id' in target ? assert.rejects(resent, STALE) : resent)
    await settle()
    assert.equal(countStarts(name), expected)
  }

  /** Returns the batch of a group's repair that has its only member. */
  async function previewGroup(name: string) {
    const { id: group, hasRuns } = await rig.groupOf(name)
    const route = 'POST /api/errors/repair' as const
    for (let after: string | undefined; ;) {
      const target: object = { service: 'worker', name, group, hasRuns, after }
      const { revision, outcomes, next } = await callConsole(rig.url, route, {
        ...target,
        dryRun: true,
      })
      if (outcomes.length > 0) return { route, target, revision }
      after = next ?? assert.fail('The group is empty.')
    }
  }

  async function previewJobs(way: string, name: string, id: string) {
    if (way === 'group') return previewGroup(name)
    const route = 'POST /api/jobs/retry' as const
    const target = { service: 'worker', name, ...(way === 'one' ? { id } : { all: true }) }
    const { revision } = await (way === 'one'
      ? callConsole(rig.url, 'GET /api/job', target)
      : callConsole(rig.url, route, { ...target, dryRun: true }))
    return { route, target, revision }
  }

  for (const { way, name, declared } of jobs)
    await t.test(`jobs: ${name}`, async () => {
      const { id } = await worker.jobs.enqueue(declared, 'a')
      await settle()
      const { route, target, revision } = await previewJobs(way, name, id)
      // An automatic retry does not make the preview stale.
      await rig.sql(
        `update hf.job set wake_at = now() where name = '${name}' and status = 'scheduled'`,
      )
      await settle()
      assert.equal(countStarts(name), name.endsWith('retrying') ? 2 : 1)
      await sendTwice(name, route, target, revision)
    })

  for (const { name, declared } of runs)
    await t.test(`runs: ${name}`, async () => {
      await worker.workflows.start(declared, 'a')
      await settle()
      if (name === 'group') {
        const { route, target, revision } = await previewGroup('workflow:group')
        return sendTwice(name, route, target, revision)
      }
      const route = 'POST /api/workflow/retry'
      const target = { service: 'worker', name, id: 'a' }
      const preview = () => callConsole(rig.url, route, { ...target, dryRun: true }, false)
      const { revision, risks } = await preview()
      const allow = risks.map(({ risk }) => risk)
      assert.deepEqual(allow, name === 'unknown' ? ['duplicate'] : [])
      if (name !== 'parent') return sendTwice(name, route, { ...target, allow }, revision)
      // Only the child differs from the preview.
      await rig.sql(
        `update hf.job set expires_at = expires_at + interval '1 ms' where name = 'child'`,
      )
      await assert.rejects(call(route, { ...target, revision }), STALE)
      return sendTwice('child', route, target, (await preview()).revision)
    })
})

test('the total of a repair or a dismissal includes a batch whose response was lost', async (t) => {
  const rig = await openRig(t)
  const send = job({ name: 'send', input: z.string(), run: ({ fail }) => fail('declined') })
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    run: (w) => w.step('check', ({ fail }) => fail('declined')),
  })
  const worker = await rig.start({ jobs: [send], workflows: [claim] })
  for (const id of ['a', 'b']) {
    await worker.jobs.enqueue(send, id)
    await worker.workflows.start(claim, id)
  }

  for (const action of ['repair', 'dismiss'] as const) {
    await worker.settle()
    for (const name of ['send', 'workflow:claim']) {
      const { id: group, hasRuns } = await rig.groupOf(name)
      const target = { service: 'worker', name, group, ...(action === 'repair' && { hasRuns }) }
      const post = (more: object) =>
        callConsole(rig.url, `POST /api/errors/${action}`, { ...target, reason: 'a test', ...more })
      const { revision } = await post({ dryRun: true })
      await post({ revision })
      let batch = await post({ revision })
      assert.deepEqual(batch.outcomes, [])
      while (batch.next !== null) batch = await post({ revision, after: batch.next })
      assert.equal(batch.total, 2)
    }
  }
})

test('a cancellation by filter leaves out the jobs that were added since its preview', async (t) => {
  const rig = await openRig(t)
  const mail = job({ name: 'mail', input: z.string(), run() {} })
  const { jobs } = await rig.start({ jobs: [mail] })
  const cancel = (more: object) =>
    callConsole(rig.url, 'POST /api/jobs/cancel', {
      service: 'worker',
      name: 'mail',
      all: true,
      ...more,
    })
  await jobs.enqueue(mail, 'seen', { delay: '1h' })
  const { revision } = await cancel({ dryRun: true })
  await jobs.enqueue(mail, 'new', { delay: '1h' })

  await assert.rejects(cancel({}), MISSING)
  await cancel({ revision })

  const { items } = await jobs.list(mail, { status: 'canceled' })
  assert.deepEqual(
    items.map(({ input }) => input),
    ['seen'],
  )
})
