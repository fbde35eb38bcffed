/** Each attempt has its own async context, which `around` sets up. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { test } from 'node:test'
import {
  type AroundHook,
  type FailedWork,
  event,
  job,
  schedule,
  startWorker,
  subscribe,
  workflow,
} from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { runWithSentry } from './claims/run-with-sentry.ts'

const store = new AsyncLocalStorage<string>()
const claims = contract('claims', { filed: event({ payload: z.string() }) })

const labelOf = ({ kind, name, step, tenant }: Partial<FailedWork>): string =>
  [kind, name, step, tenant].filter(Boolean).join(' ')

async function createEnvironment(): Promise<Record<string, string>> {
  return { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_OUTPUT: 'none' }
}

test('`around` encloses every function of an attempt, with its `onError`', async (t) => {
  const seen: Record<string, string | undefined> = {}
  const note = (place: string): void => void (seen[place] = store.getStore())
  const bothStarted = Promise.withResolvers<void>()
  const letter = job({
    name: 'letter',
    timeout: '20ms',
    retry: ['1ms'],
    async run({ signal }) {
      signal.addEventListener('abort', () => note('abort'))
      await once(signal, 'abort')
    },
    onFailed: () => note('onFailed'),
  })
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    async run(w) {
      await Promise.all([
        w.step('left', () => bothStarted.promise.then(() => note('left'))),
        w.step('right', () => bothStarted.resolve(note('right'))),
      ])
      await w.transaction('book', () => note('book'), { compensate: () => note('undo') })
      note('function')
      await w.step('pay', ({ fail }) => fail('no account'))
    },
    onCompensated: () => note('onCompensated'),
  })
  const errors = new Set<string>()
  const worker = await startWorker({
    jobs: [letter],
    workflows: [claim],
    schedules: [schedule({ name: 'purge', cron: '* * * * * *', run: () => note('schedule') })],
    subscriptions: [
      subscribe(claims.filed, ({ fail }) => (note('event'), fail('no')), { subscriber: 'index' }),
    ],
    environment: await createEnvironment(),
    around: (context, run) => store.run(labelOf(context), run),
    onError: (_error, context) => errors.add(`${labelOf(context)} in ${store.getStore()}`),
  })
  t.after(() => worker.drain())

  await worker.jobs.enqueue(letter, undefined, { tenant: 'acme' })
  await worker.workflows.start(claim, 'c1', { tenant: 'globex' })
  await worker.emit(claims.filed, 'c1', { tenant: 'initech' })
  await eventually(() => Object.keys(seen).length === 10, 'every function has run')
  await worker.settle()

  assert.deepEqual(seen, {
    abort: 'job letter acme',
    onFailed: 'job letter acme',
    function: 'workflow claim globex',
    left: 'workflow claim left globex',
    right: 'workflow claim right globex',
    book: 'workflow claim book globex',
    undo: 'workflow claim book globex',
    onCompensated: 'workflow claim (onCompensated) globex',
    schedule: 'schedule purge',
    event: 'event claims.filed initech',
  })
  const failed = ['job letter acme', 'workflow claim pay globex', 'event claims.filed initech']
  assert.deepEqual(errors, new Set(failed.map((label) => `${label} in ${label}`)))
})

test('an attempt inherits no store from a request or from another attempt', async (t) => {
  const inherited: (string | undefined)[] = []
  const inherit = (): void => {
    inherited.push(store.getStore())
    store.enterWith('another attempt')
  }
  const letter = job({ name: 'letter', run: inherit })
  const slow = job({
    name: 'slow',
    timeout: '1ms',
    retry: { maxAttempts: 1 },
    async run({ signal }) {
      signal.addEventListener('abort', inherit)
      await once(signal, 'abort')
    },
  })
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    run: (w) => Promise.all([w.step('left', inherit), w.step('right', inherit)]),
  })
  const environment = await createEnvironment()

  await store.run('a request', async () => {
    const worker = await startWorker({
      jobs: [letter, slow],
      workflows: [claim],
      subscriptions: [subscribe(claims.filed, inherit, { subscriber: 'index' })],
      environment,
    })
    t.after(() => worker.drain())
    await worker.jobs.enqueue(slow)
    for (const id of ['c1', 'c2']) {
      await worker.jobs.enqueue(letter)
      await worker.workflows.start(claim, id)
      await worker.emit(claims.filed, id)
    }
    await worker.settle()
  })

  assert.deepEqual(inherited, Array.from({ length: 9 }))
})

test('a faulty `around` loses no work, repeats none, and uses no attempt', async (t) => {
  const late: (() => Promise<void>)[] = []
  const faults: Record<string, AroundHook> = {
    throws: () => assert.fail('the hook is broken'),
    forgets: (_context, run) => late.push(run),
    repeats: (_context, run) => Promise.all([run(), run().then(run)]),
    throwsAfterward: (_context, run) => run().then(() => assert.fail('the hook is broken')),
    hangsAfterward: (_context, run) => run().then(() => new Promise(() => {})),
  }
  const calls: string[] = []
  const call = (kind: string, tenant: string | undefined): void =>
    void calls.push(`${kind} ${tenant} ${store.getStore()}`)
  const retry = { maxAttempts: 1 }
  const letter = job({ name: 'letter', retry, run: ({ tenant }) => call('job', tenant) })
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    run: (w, id) => w.step('pay', () => call('step', id), { retry }),
  })
  const index = subscribe(claims.filed, (context) => call('event', context.event), {
    subscriber: 'index',
    retry,
  })
  const known = new Set<string>()
  const refused = new Set<string>()
  const worker = await startWorker({
    jobs: [letter],
    workflows: [claim],
    subscriptions: [index],
    environment: await createEnvironment(),
    around(context, run) {
      const fault = known.has(labelOf(context)) ? undefined : faults[context.tenant ?? '']
      known.add(labelOf(context))
      return store.run('enclosed', () => (fault === undefined ? run() : fault(context, run)))
    },
    onError: (_error, context) =>
      context.code === 'HF_AROUND_FAILED' && refused.add(labelOf(context)),
  })
  t.after(() => worker.drain())

  const tenants = Object.keys(faults)
  for (const tenant of tenants) {
    await worker.jobs.enqueue(letter, undefined, { tenant })
    await worker.workflows.start(claim, tenant, { tenant })
    await worker.emit(claims.filed, tenant, { tenant })
  }
  await eventually(() => calls.length >= 15, 'all work has run')
  await Promise.all(late.map((run) => run()))
  await worker.settle()

  const expected = ['job', 'step', 'event'].flatMap((kind) =>
    tenants.map((tenant) => `${kind} ${tenant} enclosed`),
  )
  assert.deepEqual(calls.toSorted(), expected.toSorted())
  assert.equal(refused.size, 8, 'two faults are reported for a job, a run, a step and an event')
})

test("a Sentry report has the user of its own attempt, and nothing of another's", async () => {
  const { envelopes } = await runWithSentry(await freshPostgresUrl(), {})

  const items = envelopes.flatMap((each) => each.split('\n')).map((line) => JSON.parse(line))
  const reports = items.filter((each) => each.exception !== undefined)
  assert.deepEqual(
    new Set(reports.map(({ tags, user }) => `${tags.name} ${user?.email}`)),
    new Set(['letter undefined', 'claim grace@globex.example']),
  )
  for (const { user, breadcrumbs } of reports)
    assert.doesNotMatch(JSON.stringify([user, breadcrumbs]), /ada@/)
})
