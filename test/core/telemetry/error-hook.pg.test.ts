/**
 * `onError` receives the thrown error with the ID, the step and the attempt, so an error tracker can name the work.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorContext, event, job, schedule, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { runWithSentry } from './claims/run-with-sentry.ts'

const thrown = new RangeError('The account is locked.')
function explode(): never {
  throw thrown
}

async function reject(): Promise<never> {
  throw new Error('the tracker is down')
}

const common = { input: z.string(), retry: ['1ms'] } as const
const letter = job({
  ...common,
  name: 'letter',
  run({ input, attempt, fail, retryAfter }) {
    if (input === 'wait') return attempt === 1 ? retryAfter('1ms') : undefined
    return input === 'fail' ? fail('no address') : explode()
  },
})
const claim = workflow({
  ...common,
  name: 'claim',
  id: (id) => id,
  async run(w, input) {
    if (input === 'bug') explode()
    if (input === 'abort') w.abort('declined')
    await w.step('pay', ({ fail }) => (input === 'fail' ? fail('no account') : explode()))
  },
})
const claims = contract('claims', { filed: event({ payload: z.string() }) })
const index = subscribe(
  claims.filed,
  (context) => (context.event === 'fail' ? context.fail('no index') : explode()),
  { subscriber: 'index', retry: ['1ms'] },
)

test('`onError` names every kind of work, and its own failures change nothing', async (t) => {
  let slots = 0
  const purge = schedule({
    name: 'purge',
    cron: '* * * * * *',
    run: () => void ((slots += 1) === 1 && explode()),
  })
  const reports: (ErrorContext & { readonly error: unknown })[] = []
  const lines: string[] = []
  const eventIds = new Set<string | undefined>()
  const worker = await startWorker({
    jobs: [letter],
    workflows: [claim],
    schedules: [purge],
    subscriptions: [index],
    environment: { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_OUTPUT: 'none' },
    onLog: ({ message }) => void lines.push(message),
    onTelemetry: (each) => void (each.type === 'error' && eventIds.add(each.work?.id)),
    onError(error, context) {
      const turn = reports.push({ error, ...context }) % 3
      if (turn === 0) throw new Error('the tracker is broken')
      return turn === 1 ? reject() : new Promise(() => {})
    },
  })
  t.after(() => worker.drain())

  const { id } = await worker.jobs.enqueue(letter, 'throw', { tenant: 'acme' })
  for (const input of ['fail', 'wait']) await worker.jobs.enqueue(letter, input)
  await worker.jobs.enqueue(job({ name: 'letter', input: z.int() }), 1)
  for (const input of ['throw', 'fail', 'bug', 'abort'])
    await worker.workflows.start(claim, input, { tenant: 'acme' })
  for (const input of ['throw', 'fail']) await worker.emit(claims.filed, input)
  await eventually(() => reports.length >= 12, 'all work has failed')
  await worker.settle()

  const summaries = reports.map(({ kind, name, step = '-', attempt = '-', error, code }) =>
    [kind, name, step, attempt, error === thrown ? 'thrown' : code].join(' '),
  )
  assert.deepEqual(summaries.toSorted(), [
    'event claims.filed - 1 HF_FAIL_REQUESTED',
    'event claims.filed - 1 thrown',
    'event claims.filed - 2 thrown',
    'job letter - 1 HF_FAIL_REQUESTED',
    'job letter - 1 HF_JOB_INVALID',
    'job letter - 1 thrown',
    'job letter - 2 thrown',
    'schedule purge - 1 thrown',
    'workflow claim - - thrown',
    'workflow claim pay 1 HF_FAIL_REQUESTED',
    'workflow claim pay 1 thrown',
    'workflow claim pay 2 thrown',
  ])
  const ofTenant = reports.filter(({ tenant }) => tenant === 'acme').map((each) => each.id)
  assert.deepEqual(new Set(ofTenant), new Set([id, 'throw', 'fail', 'bug']))
  assert.ok(eventIds.has(id))
  assert.equal((await worker.jobs.get(letter, id, { tenant: 'acme' }))?.status, 'failed')
  assert.ok(lines.some((line) => line.startsWith('`onError` failed')))
})

test("Sentry receives the error of a step with its stack and its tags, in the request's trace", async () => {
  const { envelopes } = await runWithSentry(await freshPostgresUrl(), {
    tracesSampleRate: 1,
    enableOpenTelemetrySetup: true,
  })

  const items = envelopes.flatMap((each) => each.split('\n')).map((line) => JSON.parse(line))
  const spans = items.flatMap((each) => each.items ?? [])
  const request = spans.find(({ name }) => name === 'POST /claims')
  const { tags, exception, contexts } = items.find(
    (each) => each.tags?.step === 'pay' && each.tags.attempt === 1,
  )
  assert.partialDeepStrictEqual(tags, { kind: 'workflow', name: 'claim', id: 'c1' })
  assert.match(JSON.stringify(exception), /RangeError.*renderAddress/)
  assert.equal(contexts.trace.trace_id, request.trace_id)
  assert.notEqual(items.find((each) => each.tags?.name === 'letter').tags.traceId, tags.traceId)
  const step = spans.find(({ name }) => name === 'step claim/pay')
  assert.ok(spans.some((each) => each.parent_span_id === step.span_id && each.name === 'transfer'))
})
