/** Code that runs for a tenant reaches that tenant's work and keys, unless it names another. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { connect, event, type Holdfast, job, on, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import { Pool } from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

type Transaction = ReturnType<Holdfast['in']>
type Verbs = Pick<Transaction, 'jobs' | 'workflows'>
type Option = { readonly tenant?: string | undefined }
type Work = (verbs: Verbs) => Promise<unknown>

const url = await freshPostgresUrl()
const db = new Pool({ connectionString: url }).on('error', () => {})
const holdfast = connect({ pool: db })

let current: Work = async () => {}
let outcome: Promise<unknown> = Promise.resolve()
async function perform(verbs: Verbs): Promise<void> {
  outcome = current(verbs)
  await Promise.allSettled([outcome])
}
const withClient = job({ name: 'withClient', run: () => perform(holdfast) })
const withContext = job({ name: 'withContext', run: ({ complete }) => complete(perform) })
const inStep = workflow({
  name: 'inStep',
  input: z.string(),
  id: (id) => id,
  run: (w) => w.step('perform', () => perform(holdfast)),
})
const bank = contract('bank', { paid: event({ payload: z.string() }) })
const invoice = workflow({
  name: 'invoice',
  input: z.string(),
  id: (id) => id,
  events: { paid: on(bank.paid, (id) => id) },
  run: async (w) => void (await w.wait('payment', 'paid', { timeout: '1h' })),
})
const worker = await startWorker({
  jobs: [withClient, withContext],
  workflows: [inStep, invoice],
  subscriptions: [subscribe(bank.paid, () => {}, { subscriber: 'billing' })],
  environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
})
after(async () => {
  await worker.drain()
  await Promise.all([holdfast.close(), db.end()])
})

async function transact<T>(work: (tx: Transaction) => Promise<T>, tenant?: string): Promise<T> {
  const client = await db.connect()
  try {
    await client.query('begin')
    const principal = tenant === undefined ? undefined : { id: 'ada', tenant }
    return await work(holdfast.in(client, { principal }))
  } finally {
    await client.query('commit')
    client.release()
  }
}

async function inWorker(start: () => Promise<unknown>, work: Work): Promise<unknown> {
  current = work
  outcome = Promise.resolve('it has not run')
  await start()
  await worker.settle()
  return outcome
}

const inJob = (tenant: string, work: Work): Promise<unknown> =>
  inWorker(() => holdfast.jobs.enqueue(withClient, undefined, { tenant }), work)

const TENANTS = ['a', 'b', undefined]
const LATER = { delay: '1d' } as const
const idle = job({ name: 'idle', input: z.string() })
const trip = workflow({
  name: 'trip',
  input: z.string(),
  id: (id) => id,
  events: { go: z.string() },
})

const PLACES: Record<string, (work: Work) => Promise<unknown>> = {
  "a job's client": (work) => inJob('a', work),
  "a job's own transaction": (work) => inJob('a', () => transact(work)),
  "a job's context": (work) =>
    inWorker(() => holdfast.jobs.enqueue(withContext, undefined, { tenant: 'a' }), work),
  "a step's client": (work) =>
    inWorker(() => holdfast.workflows.start(inStep, 'only', { tenant: 'a' }), work),
}

/** Each tenant has one job, one run and one schedule of each, so a verb must reach exactly one. */
async function prepare(name: string): Promise<Map<string | undefined, string>> {
  const ids = new Map<string | undefined, string>()
  for (const tenant of TENANTS) {
    ids.set(tenant, (await holdfast.jobs.enqueue(idle, name, { ...LATER, tenant })).id)
    await holdfast.workflows.start(trip, name, { ...LATER, tenant: tenant ?? null })
    await holdfast.jobs.schedule(idle, name, { every: '24h', input: name, tenant })
    await holdfast.workflows.schedule(trip, name, { every: '24h', input: name, tenant })
  }
  return ids
}

type Page = { readonly items: readonly { readonly tenant: string | undefined }[] }
const tenantsOf = ({ items }: Page) => [...new Set(items.map(({ tenant }) => tenant))]

async function checkVerbs(
  { jobs, workflows }: Verbs,
  name: string,
  option: Option,
  ids: ReadonlyMap<string | undefined, string>,
): Promise<void> {
  const own = option.tenant ?? 'a'
  const filter = { input: name, ...option }
  // A change refuses `undefined`.
  const named = option.tenant === undefined ? {} : option
  const selected = { input: name, ...named }
  const reads = {
    'jobs.list': await jobs.list(idle, filter),
    'jobs.schedules': await jobs.schedules(idle, option),
    'workflows.list': await workflows.list(trip, filter),
    'workflows.schedules': await workflows.schedules(trip, option),
  }
  for (const [verb, page] of Object.entries(reads)) assert.deepEqual(tenantsOf(page), [own], verb)
  assert.equal((await jobs.count(idle, filter)).count, 1)
  assert.equal((await workflows.count(trip, filter)).count, 1)
  assert.equal((await workflows.get(trip, name, option))?.tenant, own)
  for (const [tenant, id] of ids) {
    if (tenant === undefined && option.tenant === undefined) {
      await assert.rejects(jobs.get(idle, id, option), { fix: /`tenant: null`/ })
      await assert.rejects(jobs.cancel(idle, id, option), { fix: /`tenant: null`/ })
      continue
    }
    assert.equal((await jobs.get(idle, id, option)) !== undefined, tenant === own)
    if (tenant !== own) assert.equal(await jobs.cancel(idle, id, option), 'not-found')
  }
  const all = { id: [...ids.values()], ...named }
  const changes = {
    'jobs.runNow': await jobs.runNow(idle, all),
    'jobs.cancel': await jobs.cancel(idle, selected),
    'jobs.retry': await jobs.retry(idle, all),
    'jobs.erase': await jobs.erase(idle, all),
    'jobs.delete': await jobs.delete(idle, all),
    'workflows.retry': await workflows.retry(trip, { id: name, ...named }),
    'workflows.cancel': await workflows.cancel(trip, selected),
    'workflows.erase': await workflows.erase(trip, selected),
  }
  for (const [verb, { changed, skipped }] of Object.entries(changes))
    assert.equal(changed + skipped, 1, verb)
  await jobs.unschedule(idle, name, option)
  await workflows.unschedule(trip, name, option)
  const { id } = await jobs.enqueue(idle, 'new', { ...LATER, ...option })
  assert.equal((await jobs.get(idle, id, { tenant: own }))?.tenant, own)
  await workflows.start(trip, `new ${name}`, { ...LATER, ...option })
  assert.equal(await workflows.send(trip, `new ${name}`, 'go', '', option), 'sent')
  assert.equal((await workflows.get(trip, `new ${name}`, { tenant: own }))?.tenant, own)
}

const OPTIONS: readonly Option[] = [{}, { tenant: undefined }, { tenant: 'b' }]

for (const [place, run] of Object.entries(PLACES))
  test(`through ${place}, every verb selects the tenant's work unless it names another`, async () => {
    const cases = await Promise.all(
      OPTIONS.map(async (option, index) => {
        const name = `${place} ${index}`
        return { option, name, ids: await prepare(name) }
      }),
    )
    const result = await run(async (verbs) => {
      for (const { name, option, ids } of cases) await checkVerbs(verbs, name, option, ids)
    })

    assert.equal(result, undefined)
    for (const { name, option } of cases) {
      const others = new Set(TENANTS.filter((each) => each !== (option.tenant ?? 'a')))
      const untouched = await holdfast.jobs.list(idle, { input: name, status: 'scheduled' })
      assert.deepEqual(new Set(tenantsOf(untouched)), others)
      for (const page of [
        await holdfast.jobs.schedules(idle),
        await holdfast.workflows.schedules(trip),
      ])
        assert.deepEqual(
          new Set(tenantsOf({ items: page.items.filter(({ id }) => id === name) })),
          others,
        )
    }
  })

test("in a tenant's job, `wait` and `override` follow the same rule", async () => {
  const { id } = await holdfast.jobs.enqueue(idle, 'wait', { ...LATER, tenant: 'b' })
  await holdfast.jobs.cancel(idle, id)
  const found = await inJob('a', async () => {
    await holdfast.jobs.override(withContext, { pause: true })
    return [
      await holdfast.jobs.wait(idle, id),
      (await holdfast.jobs.wait(idle, id, { tenant: 'b' }))?.id,
    ]
  })

  assert.deepEqual(found, [undefined, id])
  assert.deepEqual((await db.query('select tenant from hf.override')).rows, [{ tenant: 'a' }])
})

test('a call without a tenant is refused if only a tenant has its ID, unless it passes null', async () => {
  const { jobs, workflows } = holdfast
  const { id } = await jobs.enqueue(idle, 'owned', { ...LATER, tenant: 'a' })
  await workflows.start(trip, 'owned', { ...LATER, tenant: 'a' })
  await jobs.schedule(idle, 'owned', { every: '24h', input: '', tenant: 'a' })
  const calls: ((option: { readonly tenant: null | undefined }) => Promise<unknown>)[] = [
    (option) => workflows.get(trip, 'owned', option),
    (option) => workflows.wait(trip, 'owned', option),
    (option) => Array.fromAsync(workflows.watch(trip, 'owned', option)),
    (option) => workflows.cancel(trip, 'owned', option),
    (option) => workflows.retry(trip, 'owned', option),
    (option) => workflows.erase(trip, 'owned', option),
    (option) => jobs.get(idle, id, option),
    (option) => jobs.cancel(idle, id, option),
    (option) => jobs.unschedule(idle, 'owned', option),
  ]

  for (const call of calls) {
    await assert.rejects(call({ tenant: undefined }), { fix: /`tenant: null`/ }, String(call))
    await call({ tenant: null })
  }

  assert.equal(await workflows.get(trip, 'of nobody'), undefined)
  assert.equal((await workflows.get(trip, 'owned', { tenant: 'a' }))?.status, 'waiting')
  assert.equal(await jobs.unschedule(idle, 'owned', { tenant: 'a' }), true)
})

test('a call that inherits its tenant is refused if only work without a tenant has its ID', async () => {
  await holdfast.workflows.start(trip, 'global', LATER)
  await holdfast.jobs.schedule(idle, 'global', { every: '24h', input: '' })
  const calls: ((verbs: Verbs, option: Option) => Promise<unknown>)[] = [
    ({ workflows }, option) => workflows.send(trip, 'global', 'go', '', option),
    ({ workflows }, option) => workflows.get(trip, 'global', option),
    ({ workflows }, option) => workflows.cancel(trip, 'global', option),
    ({ workflows }, option) => workflows.retry(trip, 'global', option),
    ({ jobs }, option) => jobs.unschedule(idle, 'global', option),
  ]

  for (const call of calls) {
    const inheriting = inJob('a', (verbs) => call(verbs, {}))
    await assert.rejects(inheriting, { fix: /`tenant: null`/ }, String(call))
    await inJob('a', (verbs) => call(verbs, { tenant: 'a' }))
  }

  const send = (id: string, option = {}) =>
    inJob('a', ({ workflows }) => workflows.send(trip, id, 'go', '', option))
  assert.equal(await send('global', { tenant: null }), 'sent')
  assert.equal(await send('of nobody yet'), 'not-started')
  const principal = z.object({ id: z.string(), tenant: z.string() })
  const owned = { ...trip, job: { ...trip.job, principal } }
  await transact(async ({ workflows }) => {
    assert.equal(await workflows.send(owned, 'global', 'go', ''), 'not-started')
    assert.equal(await workflows.get(owned, 'global'), undefined)
  }, 'a')
})

test('a start without a tenant is refused if only a tenant has its ID, and stores nothing', async () => {
  const { workflows } = holdfast
  await workflows.start(trip, 'twice', { tenant: 'a' })

  for (const options of [{}, LATER]) {
    const starting = transact((tx) => tx.workflows.start(trip, 'twice', options))
    await assert.rejects(starting, { fix: /`tenant: null`/ })
  }

  assert.equal((await workflows.start(trip, 'twice', { tenant: null })).isNew, true)
  assert.equal((await workflows.start(trip, 'twice')).isNew, false)
  assert.equal((await workflows.start(trip, 'once')).isNew, true)
})

test("an event reaches the run of the tenant for which it was emitted, and no other's", async () => {
  for (const tenant of TENANTS)
    await worker.workflows.start(invoice, 'i1', { tenant: tenant ?? null })

  await worker.emit(bank.paid, 'i1', { tenant: 'a' })
  await worker.settle()

  const { items } = await worker.workflows.list(invoice, { status: 'completed' })
  assert.deepEqual(tenantsOf({ items }), ['a'])
})

const once = (key: string | number, tenant?: string) =>
  transact(async (tx) => (await tx.runOnce(key, async () => `for ${tenant}`)).value, tenant)

const onceInJob = (tenant: string) =>
  inJob(tenant, () => transact((tx) => tx.runOnce('1', async () => 'new')))

test('each tenant has its own keys of `runOnce`, as has the code without one', async () => {
  for (const tenant of [undefined, 'a', 'b']) assert.equal(await once(1, tenant), `for ${tenant}`)

  assert.deepEqual(await onceInJob('b'), { value: 'for b', isReplayed: true })
  assert.deepEqual(await onceInJob('c'), { value: 'new', isReplayed: false })
})

test('`cancelKey` cancels the key of one tenant', async () => {
  for (const tenant of [undefined, 'a']) {
    assert.equal(await transact((tx) => tx.cancelKey('canceled'), tenant), true)
    await assert.rejects(once('canceled', tenant), { code: 'HF_IDEMPOTENCY_KEY_CANCELLED' })
  }
  assert.equal(await once('canceled', 'b'), 'for b')
})

test("the first tenant's key is in the shared row, and another tenant's key outlasts it", async () => {
  for (const tenant of ['a', undefined, 'b'])
    assert.equal(await once('new', tenant), `for ${tenant}`)

  const { rows } = await db.query(`
    delete from hf.inbox
    where id = hf.inbox_id('once', 'new')
    returning response::json ->> 'value' as value`)

  assert.deepEqual(rows, [{ value: 'for a' }])
  const again = await transact((tx) => tx.runOnce('new', async () => 'repeated'), 'b')
  assert.equal(again.value, 'for b')
})

test('a key that 0.2 has stored counts for everyone', async () => {
  await db.query(`insert into hf.inbox (id, kind, state, status, response) values
    (hf.inbox_id('once', 'old'), hf.inbox_kind('once'), 'done', 200, '{"value":"old"}'),
    (hf.inbox_id('once', 'old canceled'), hf.inbox_kind('once'), 'cancelled', null, null)`)

  for (const tenant of TENANTS) {
    assert.equal(await once('old', tenant), 'old')
    assert.equal(await transact((tx) => tx.cancelKey('old'), tenant), false)
    await assert.rejects(once('old canceled', tenant), { code: 'HF_IDEMPOTENCY_KEY_CANCELLED' })
  }
})

test('a key is a number, or any string that is not empty', async () => {
  const refusal = { code: 'HF_CONFIG_INVALID' }
  // JavaScript can pass these.
  for (const key of [undefined, null, '', {}, NaN] as string[]) {
    await assert.rejects(once(key), refusal)
    await assert.rejects(
      transact((tx) => tx.cancelKey(key)),
      refusal,
    )
  }
  for (const key of [0, ' ', '\0\ud800', 'x'.repeat(10_000)])
    assert.equal(await once(key), 'for undefined')
})

test('`erase` deletes the events of a run that has not started, and counts it', async () => {
  const { workflows } = holdfast
  for (const tenant of ['x', 'y', 'z'])
    await workflows.send(trip, 'never', 'go', `early ${tenant}`, { tenant })

  assert.equal((await workflows.erase(trip, 'never', { tenant: 'x' })).changed, 1)
  assert.equal((await workflows.erase('*', { tenant: 'y' })).changed, 1)
  assert.equal((await workflows.erase(trip, { tenant: 'z', status: 'finished' })).changed, 0)
  const { rows } = await db.query(
    "select payload from hf.workflow_event where payload like '%early%'",
  )
  assert.deepEqual(rows, [{ payload: '"early z"' }])
})
