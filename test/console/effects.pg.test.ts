/** The console and the command line say what is undone, in effect or unknown, and when a cancellation came too late. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test, type TestContext } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { job, type Job, workflow, type Workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { callConsole, openRig } from './overview/rig.ts'

const service = 'worker'
const BY_ID = { input: z.string(), id: (id: string) => id }
const UNDOABLE = { compensate() {} }

const pay = job({ name: 'pay', input: z.string(), run() {} })

function loseResponse(): void {
  throw new Error('The bank has responded with 504.')
}

/** Starts the run `a` of the first workflow, and reads it as a user who may not see payloads. */
async function startRun(
  t: TestContext,
  workflows: readonly [Workflow<string>, ...Workflow[]],
  jobs: readonly Job[] = [],
) {
  const rig = await openRig(t)
  const [declared] = workflows
  const worker = await rig.start({ jobs, workflows })
  const run = { service, name: declared.name, id: 'a' }
  await worker.workflows.start(declared, 'a')
  await worker.settle()
  const show = (canReadPayloads = false) =>
    callConsole(rig.url, 'GET /api/workflow', run, canReadPayloads)
  return {
    rig,
    worker,
    show,
    change: async (action: 'cancel' | 'abandon') => {
      const request = { ...run, reason: 'a test' }
      const { message } = await callConsole(rig.url, `POST /api/workflow/${action}`, request)
      await worker.settle()
      return message
    },
    listSteps: async () =>
      (await show()).timeline.map(({ name, status, effect }) => `${name} ${status} ${effect}`),
    print: async () => {
      const args = ['workflows', 'show', declared.name, 'a']
      return stripVTControlCharacters((await runCli(args, { DATABASE_URL: rig.url }, 'docs')).out)
    },
  }
}

test('a canceled run names the child job that has paid, and the child that was only partly undone', async (t) => {
  const book = workflow({
    name: 'book',
    ...BY_ID,
    async run(w, id) {
      await w.step('hold', () => {}, UNDOABLE)
      if (id === 'paid') await w.child('pay', pay, id)
    },
  })
  const order = workflow({
    name: 'order',
    ...BY_ID,
    async run(w, id) {
      await w.step('reserve', () => {}, UNDOABLE)
      await w.child('pay', pay, id)
      await w.child('free', book, 'free')
      await w.child('paid', book, 'paid')
      await w.sleep('pause', '1h')
    },
  })
  const { change, show, listSteps, print } = await startRun(t, [order, book], [pay])

  await change('cancel')

  assert.deepEqual(await listSteps(), [
    'reserve done undone',
    'pay done stands',
    'free done undone',
    'paid done stands',
    'pause interrupted none',
    'paid incomplete stands',
    'free compensated undone',
    'reserve compensated undone',
  ])
  const { explanation } = await show()
  assert.equal(
    explanation,
    "It was canceled. Still in effect: 'pay', 'paid'. Undone: 'reserve', 'free'.",
  )
  const printed = await print()
  assert.ok(printed.includes(explanation), printed)
  assert.match(printed, /child +pay .* completed +\[still in effect]/)
  assert.match(printed, /child +book +paid +compensated +\[partly undone]/)
})

test('a failed run names a step with an unknown outcome, and what a branch had done before it lost', async (t) => {
  const order = workflow({
    name: 'order',
    ...BY_ID,
    retry: ['1ms'],
    async run(w) {
      const branch = async () => {
        await w.step('notify', () => {})
        await w.sleep('linger', '1h')
      }
      await Promise.race([branch(), w.step('decide', () => {}).then(() => w.step('go', () => {}))])
      await w.step('declined', ({ fail }) => fail('declined')).catch(() => {})
      await w.step('charge', loseResponse)
    },
  })
  const { show, listSteps } = await startRun(t, [order])
  await eventually(async () => (await show()).status === 'failed')

  const steps = await listSteps()
  for (const step of ['notify done stands', 'declined failed none', 'charge unknown unknown'])
    assert.ok(steps.includes(step), steps.join())
  assert.partialDeepStrictEqual(await show(), {
    remark: 'outcome unknown',
    explanation:
      "It has failed in 'charge'. Still in effect: 'notify', 'decide', 'go'. Outcome unknown: 'charge'.",
  })
})

test('a step is unknown while its compensation may have run, and an abandoned run says so', async (t) => {
  const order = workflow({
    name: 'order',
    ...BY_ID,
    retry: ['1h'],
    async run(w) {
      await w.step('charge', () => {}, { compensate: loseResponse })
      await w.step('ship', ({ fail }) => fail('out of stock'))
    },
  })
  const { change, show, listSteps } = await startRun(t, [order])
  assert.deepEqual(await listSteps(), [
    'charge done unknown',
    'ship failed none',
    'charge retrying unknown',
  ])

  assert.match(await change('abandon'), /were not undone: charge\.$/)

  const { explanation } = await show()
  assert.equal(explanation, "An operator has abandoned it. Outcome unknown: 'charge'.")
})

test('a run that is canceled after its pivot keeps saying that it goes on', async (t) => {
  const order = workflow({
    name: 'order',
    ...BY_ID,
    events: { shipped: z.null() },
    async run(w) {
      await w.step('charge', () => {}, { pivot: true })
      await w.wait('shipment', 'shipped', { timeout: '1h' })
    },
  })
  const { worker, change, show, print } = await startRun(t, [order])

  const message = await change('cancel')

  assert.match(message, /came too late: it has passed its pivot, so it and its children go on/)
  assert.partialDeepStrictEqual(await show(true), {
    explanation: `It is waiting at 'shipment'. ${message}`,
    cause: 'A cancellation was requested by ada: a test',
    remark: 'cancellation came too late',
  })
  const printed = await print()
  assert.ok(printed.includes(message) && !printed.includes('Canceled by'), printed)

  await worker.workflows.send(order, 'a', 'shipped', null)
  await worker.settle()
  assert.equal((await show()).explanation, 'It has completed. Its cancellation came too late.')
})

test('a job that has ended says whether its outcome is unknown, or its cancellation came too late', async (t) => {
  const rig = await openRig(t)
  const started = Promise.withResolvers<void>()
  const released = Promise.withResolvers<void>()
  t.after(() => released.resolve())
  const charge = job({
    name: 'charge',
    input: z.string(),
    retry: { maxAttempts: 1 },
    async run({ input, fail }) {
      if (input === 'declined') return fail('declined')
      if (input === 'lost') return loseResponse()
      started.resolve()
      return released.promise
    },
  })
  const worker = await rig.start({ jobs: [charge] })
  const enqueue = async (input: string) => {
    const { id } = await worker.jobs.enqueue(charge, input)
    return { service, name: 'charge', id }
  }
  const show = (target: object) => callConsole(rig.url, 'GET /api/job', target, false)
  const slow = await enqueue('slow')
  await started.promise
  await worker.jobs.cancel(charge, slow.id)
  released.resolve()
  const [declined, lost] = [await enqueue('declined'), await enqueue('lost')]
  await worker.settle()

  const { message } = await callConsole(rig.url, 'POST /api/jobs/cancel', {
    ...lost,
    reason: 'a test',
  })

  assert.match(message, /^Canceled 1 job\. Its outcome is unknown/)
  assert.partialDeepStrictEqual(await show(declined), { effect: 'none', remark: null })
  assert.partialDeepStrictEqual(await show(slow), {
    effect: 'stands',
    remark: 'cancellation came too late',
    explanation: 'It has completed. Its cancellation came too late.',
  })
  const { effect, remark, explanation } = await show(lost)
  assert.deepEqual([effect, remark], ['unknown', 'outcome unknown'])
  assert.match(explanation, /^It was canceled.* Its outcome is unknown/)
  const args = ['jobs', 'show', 'charge', lost.id]
  const { out } = await runCli(args, { DATABASE_URL: rig.url }, 'docs')
  assert.ok(out.includes(explanation), out)
})

test('a job that is canceled during an attempt does not claim to have had no effect', async (t) => {
  const rig = await openRig(t)
  const started = Promise.withResolvers<void>()
  const charge = job({
    name: 'charge',
    async run({ signal }) {
      started.resolve()
      // The payment succeeds all the same.
      await once(signal, 'abort')
    },
  })
  const worker = await rig.start({ jobs: [charge] })
  const { id } = await worker.jobs.enqueue(charge)
  await started.promise

  await worker.jobs.cancel(charge, id)
  await worker.settle()

  const shown = await callConsole(rig.url, 'GET /api/job', { service, name: 'charge', id })
  assert.partialDeepStrictEqual(shown, { effect: 'unknown', remark: 'outcome unknown' })
})

test('a job whose worker was killed shows when it started, and not when it was parked', async (t) => {
  const rig = await openRig(t)
  const charge = job({ name: 'charge', retry: { maxAttempts: 1 }, run() {} })
  await (await rig.start({ jobs: [charge] })).drain()
  const target = { service, name: 'charge', id: crypto.randomUUID() }
  const startedAt = '2026-01-01T10:00:00Z'
  await rig.sql(`
    insert into hf.job (name, tenant, id, status, owner, retention_ms, enqueued_at, started_at, wake_at)
    select 'charge', '', '${target.id}', 'running', 'killed', 86400000, at, at, at
    from cast('${startedAt}' as timestamptz) as at`)
  const show = () => callConsole(rig.url, 'GET /api/job', target)
  const worker = await rig.start({ jobs: [charge] })
  await eventually(async () => {
    await worker.settle()
    return (await show()).status === 'parked'
  })

  const { startedAtMs, revision } = await show()
  assert.equal(startedAtMs, Date.parse(startedAt))

  const outcome = { assume: 'succeeded', result: 'null', reason: 'paid' }
  await callConsole(rig.url, 'POST /api/jobs/retry', { ...target, ...outcome, revision })
  await worker.settle()
  assert.partialDeepStrictEqual(await show(), { status: 'completed', startedAtMs })
})
