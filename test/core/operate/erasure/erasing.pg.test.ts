/** After an erasure, no table has the data that was erased, and nothing runs twice. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, job, subscribe, workflow } from 'holdfast'
import { Pool } from 'pg'
import { z } from 'zod'
import { runCli } from '../../../support/command-line.ts'
import { eventually } from '../../../support/eventually.ts'
import { send, serveExpress } from '../../../support/idempotent-routes.ts'
import { INSTALLED_CLIENTS } from '../../../support/own-clients/clients.ts'
import { openApplication } from '../../client/rig.ts'

type Application = Awaited<ReturnType<typeof openApplication>>

/** Returns the tables that contain a text. */
async function tablesWith(app: Application, text: string): Promise<string[]> {
  const tables = await app.rows(`select tablename from pg_tables where schemaname = 'hf'`)
  const scans = tables.map(
    ([name]) => `select '${name}' from hf.${name} as each where strpos(each::text, '${text}') > 0`,
  )
  return (await app.rows(`${scans.join(' union ')} order by 1`)).flat()
}

const countDeadLetters = async (app: Application): Promise<number> =>
  (await app.rows(`select from hf.waiting_event where status = 'parked'`)).length

const input = z.string()
const LATER = { delay: '1d' } as const
const mail = job({ name: 'mail', input, key: (text) => text, run() {} })
const users = events('users', {
  joined: event({ payload: input }),
  changed: event({ payload: input, orderingKey: () => 'all' }),
})
const reject = subscribe(users.joined, ({ event: text, fail }) => fail(`No ${text}.`), {
  subscriber: 'crm',
})
const greet = subscribe(
  users.joined,
  async ({ event: text, jobs }) => void (await jobs.enqueue(mail, text)),
  {
    subscriber: 'greeter',
  },
)
const announce = job({
  name: 'announce',
  input,
  run: ({ input: text, complete }) => complete(({ emit }) => emit(users.joined, text)),
})
const waiting = workflow({
  name: 'waiting',
  input,
  id: (id) => id,
  events: { note: input },
  run: async (w) => void (await w.wait('note', 'note', { timeout: '1d' })),
})

test('erasing a run follows its data through earlier cycles, jobs, events and expired links', async () => {
  await using app = await openApplication()
  const onboard = workflow({
    name: 'onboard',
    input: z.object({ id: z.string(), email: z.string(), isRepeat: z.boolean().optional() }),
    id: ({ id }) => id,
    async run(w, { id, email, isRepeat }) {
      await w.child('mail', mail, email)
      if (isRepeat !== true) return w.again({ id, email, isRepeat: true })
      await w.transaction('tell', async ({ jobs }) => void (await jobs.enqueue(announce, email)))
      return undefined
    },
  })
  const worker = await app.startWorker({
    jobs: [mail, announce],
    workflows: [onboard],
    subscriptions: [reject, greet],
  })
  await worker.workflows.start(onboard, { id: '1', email: 'ada-at' })
  await worker.workflows.start(onboard, { id: '2', email: 'bob-at' })
  for (const id of ['1', '2']) await worker.workflows.wait(onboard, id, { timeout: '20s' })
  await worker.settle()
  assert.equal((await worker.jobs.delete(announce, { status: 'completed' })).changed, 2)
  // Version 0.4 has recorded only the parent of a child.
  await app.rows(`update hf.job set context = context - 'origins' where parent is not null`)

  assert.deepEqual(await worker.workflows.erase(onboard, '1'), {
    changed: 1,
    skipped: 0,
    reasons: [],
  })

  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
  assert.equal((await worker.jobs.count(mail, { input: 'bob-at' })).count, 3)
  assert.equal(await countDeadLetters(app), 1)

  await app.rows(`delete from hf.job where run_id = '2'`)
  assert.partialDeepStrictEqual(await worker.workflows.erase(onboard, '2'), {
    changed: 1,
    skipped: 0,
  })
  assert.deepEqual(await tablesWith(app, 'bob-at'), [])
})

test('a link of a long chain is erased with all later ones', async () => {
  await using app = await openApplication()
  const link = job({
    name: 'link',
    input: z.int(),
    run: async ({ input: n }): Promise<void> =>
      void (n < 20 && (await worker.jobs.enqueue(link, n + 1))),
  })
  const worker = await app.startWorker({ jobs: [link] })
  await worker.jobs.enqueue(link, 0)
  await worker.settle()

  assert.equal((await worker.jobs.erase(link, { input: 6 })).changed, 1)

  assert.deepEqual(await app.rows('select count(input)::int from hf.job'), [[6]])
})

test('a job is skipped for as long as a copy of its data cannot be erased', async () => {
  await using app = await openApplication()
  const sync = job({ name: 'sync', input, run: ({ fail }) => fail('No.') })
  const signUp = job({
    name: 'signUp',
    input,
    run: ({ input: text, complete }) =>
      complete(async ({ jobs, workflows, emit }) => {
        await jobs.enqueue(mail, text, LATER)
        await jobs.enqueue(sync, text, { uniqueKey: 'everyone' })
        await jobs.schedule(mail, 'yearly', { cron: '0 0 1 1 *', input: text })
        await workflows.send(waiting, 'shared', 'note', text)
        emit(users.joined, text, LATER)
      }),
  })
  const worker = await app.startWorker({
    jobs: [mail, sync, signUp],
    workflows: [waiting],
    subscriptions: [reject],
  })
  const { jobs, workflows } = worker
  await jobs.enqueue(signUp, 'ada-at')
  await worker.settle()
  await workflows.start(waiting, 'shared')
  await worker.settle()
  const remedies = new Map<string, () => Promise<unknown>>([
    ['is unfinished', () => jobs.cancel(mail, { input: 'ada-at' })],
    ['joined by other work', () => jobs.dismiss(sync, { input: 'ada-at' })],
    ['Remove that schedule', () => jobs.unschedule(mail, 'yearly')],
    ['not delivered yet', () => app.rows('delete from hf.outbox')],
    ['Erase that run', () => workflows.erase(waiting, 'shared')],
  ])

  while (remedies.size > 0) {
    const { changed, reasons } = await jobs.erase(signUp, { input: 'ada-at' })
    const reason = reasons[0]?.reason ?? ''
    const [text, remedy] =
      remedies.entries().find(([each]) => reason.includes(each)) ?? assert.fail(reason)
    assert.equal(changed, 0)
    await remedy()
    remedies.delete(text)
  }

  assert.partialDeepStrictEqual(await jobs.erase(signUp, { input: 'ada-at' }), {
    changed: 1,
    skipped: 0,
  })
  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
})

test("a principal cannot erase what another tenant's expired job has left", async () => {
  await using app = await openApplication()
  const worker = await app.startWorker({ jobs: [announce], subscriptions: [reject] })
  const { id } = await worker.jobs.enqueue(announce, 'ada-at', { tenant: 'acme' })
  await worker.settle()
  await worker.jobs.delete(announce, id)
  const tx = await app.session()
  await tx.query('begin')
  const eraseFor = (tenant: string) =>
    worker.in(tx, { principal: { id: 'eve', tenant } }).jobs.erase('*', id)

  assert.equal((await eraseFor('globex')).changed, 0)
  assert.equal((await eraseFor('acme')).changed, 1)

  await tx.query('commit')
  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
})

test('an erased response answers a repeated request with 410, and its route does not run again', async () => {
  await using app = await openApplication()
  await using stack = new AsyncDisposableStack()
  const db = stack.adopt(new Pool({ connectionString: app.url }), (each) => each.end())
  const worker = await app.startWorker({ jobs: [mail] })
  const served: string[] = []
  const callers = ['ada', 'bob', 'cy', 'acme', 'dee']
  const tenants = new Map(Object.entries({ bob: 'acme', dee: 'globex' }))
  await using server = await serveExpress((target, user) =>
    worker.respondOnce(target, { db, caller: user, tenant: tenants.get(user) }, async ({ tx }) => {
      served.push(user)
      if (user === 'ada') await worker.in(tx).jobs.enqueue(mail, 'ada-at')
      if (user === 'cy') await worker.in(tx).jobs.enqueue(mail, 'cy-at', { tenant: 'acme' })
      return { status: 201, body: `${user}-at` }
    }),
  )
  const sendAll = async (): Promise<number[]> => {
    const statuses = []
    for (const user of callers) statuses.push((await send(server, { user, key: 'one' })).status)
    return statuses
  }
  await sendAll()
  await worker.settle()

  await worker.jobs.erase(mail, { input: 'ada-at' })
  assert.deepEqual(await sendAll(), [410, 201, 201, 201, 201])
  assert.equal((await worker.eraseTenant('acme')).responses, 3)

  assert.deepEqual(await sendAll(), [410, 410, 410, 410, 201])
  assert.deepEqual(served, callers)
  assert.deepEqual(await app.rows(`select from hf.inbox where response like '%-at%'`), [[]])
})

test('an erased result of runOnce keeps its key for its own tenant only', async () => {
  await using app = await openApplication()
  const holdfast = app.connect()
  await holdfast.jobs.list('*')
  const tx = await app.session()
  await tx.query('begin')
  const once = (tenant: string, key: string) =>
    holdfast.in(tx, { principal: { id: 'ada', tenant } }).runOnce(key, async () => 'ada-at')
  await once('a"cme', 'old')
  // Version 0.4 has stored no labels.
  await tx.query(`update hf.inbox set response = '{' || substring(response from '"value":.*')`)
  await once('a"cme', 'new')

  assert.equal((await holdfast.in(tx).eraseTenant('a"cme')).responses, 2)

  assert.equal((await tx.query(`select from hf.inbox where response like '%ada-at%'`)).rowCount, 0)
  for (const key of ['old', 'new']) {
    await assert.rejects(once('a"cme', key), { code: 'HF_IDEMPOTENCY_KEY_ERASED' })
    assert.equal((await once('globex', key)).isReplayed, false)
  }
})

test('erasing a tenant removes its work in every state, and leaves other tenants alone', async () => {
  await using app = await openApplication()
  const failing = job({
    name: 'failing',
    input,
    key: (text) => text,
    rate: { maxPerKey: 10, per: '1h' },
    run: ({ input: text, fail }) => fail(text),
  })
  const unserved = job({ name: 'unserved', input, key: (text) => text, run() {} })
  const delivered: string[] = []
  const ordered = subscribe(
    users.changed,
    ({ event: text, fail }) => (text === 'acme-at' ? fail('No.') : void delivered.push(text)),
    { subscriber: 'ordered' },
  )
  const worker = await app.startWorker({
    jobs: [mail, failing, announce],
    workflows: [waiting],
    subscriptions: [reject, greet, ordered],
  })
  const { jobs, workflows, emit } = app.connect()
  for (const tenant of ['acme', 'globex']) {
    const text = `${tenant}-at`
    await jobs.enqueue(announce, text, { tenant })
    await jobs.enqueue(failing, text, { tenant, uniqueKey: text })
    await jobs.enqueue(mail, text, { tenant, ...LATER })
    await jobs.schedule(mail, text, { tenant, cron: '0 0 1 1 *', input: text })
    await jobs.override(mail, { concurrency: 5 }, { tenant, reason: text })
    await workflows.start(waiting, text, { tenant })
    await workflows.send(waiting, `early ${text}`, 'note', text, { tenant, idempotencyKey: text })
    await emit(users.joined, text, { tenant, ...LATER })
    await emit(users.changed, text, { tenant })
  }
  await worker.settle()
  await jobs.enqueue(unserved, 'acme-at', { tenant: 'acme' })
  const environment = { DATABASE_URL: app.url }
  await runCli(
    ['workflows', 'cancel', 'waiting', 'acme-at', '--tenant', 'acme', '--reason', 'acme-at'],
    environment,
  )
  await worker.settle()
  assert.ok((await tablesWith(app, 'acme-at')).includes('audit'))
  const readOthers = () =>
    app.rows(`select each::text from hf.job as each where tenant = 'globex' order by id`)
  const others = await readOthers()

  const { out } = await runCli(
    ['tenants', 'erase', 'acme', '--yes', '--by', 'ada', '--json'],
    environment,
  )

  assert.deepEqual(JSON.parse(out), { jobs: 5, runs: 2, schedules: 1, events: 4, responses: 0 })
  assert.deepEqual(await tablesWith(app, 'acme-at'), [])
  assert.deepEqual(await tablesWith(app, 'acme'), ['audit', 'job'])
  assert.deepEqual(
    await app.rows(`select name, action, count, actor from hf.audit where kind = 'tenant'`),
    [['acme', 'erase', 12, 'ada']],
  )
  assert.deepEqual(await readOthers(), others)
  assert.equal((await workflows.start(waiting, 'acme-at', { tenant: 'acme' })).isNew, false)
  assert.deepEqual(
    (await workflows.list('*', { tenant: 'acme' })).items.map(({ isErased }) => isErased),
    [true],
  )
  await worker.settle()
  assert.deepEqual(delivered, ['globex-at'])
})

test('an attempt that is running when its tenant is erased stores nothing', async () => {
  await using app = await openApplication()
  const [started, erased] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const outcomes = Promise.withResolvers<PromiseSettledResult<unknown>[]>()
  const holdfast = app.connect()
  const slow = job({
    name: 'slow',
    input,
    async run({ input: text, transaction, complete }) {
      await assert.rejects(holdfast.eraseTenant('acme'), /its own tenant/).finally(started.resolve)
      await erased.promise
      const results = await Promise.allSettled([
        holdfast.jobs.enqueue(mail, text),
        holdfast.jobs.schedule(mail, text, { cron: '0 0 1 1 *', input: text }),
        holdfast.workflows.start(waiting, text),
        holdfast.workflows.send(waiting, 'other', 'note', text),
        holdfast.emit(users.joined, text),
        transaction(({ emit }) => emit(users.joined, text)),
      ])
      outcomes.resolve(results)
      return complete(({ jobs }) => jobs.enqueue(mail, text).then(() => undefined))
    },
  })
  const worker = await app.startWorker({
    jobs: [mail, slow],
    workflows: [waiting],
    subscriptions: [reject],
  })
  await worker.jobs.enqueue(slow, 'ada-at', { tenant: 'acme' })
  await started.promise
  const tx = await app.session()
  await tx.query('begin')

  await holdfast.in(tx).eraseTenant('acme')
  erased.resolve()
  await eventually(
    async () => (await app.rows('select from pg_locks where not granted')).length > 0,
  )
  const other = await worker.jobs.enqueue(mail, 'bob-at', { tenant: 'globex' })
  assert.equal((await worker.jobs.wait(mail, other.id, { timeout: '20s' }))?.status, 'completed')
  await tx.query('commit')

  assert.deepEqual(
    new Set((await outcomes.promise).map(({ status }) => status)),
    new Set(['rejected']),
  )
  await worker.drain()
  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
})

test("erasing a tenant waits for a subscription's handler, and erases what that has started", async () => {
  await using app = await openApplication()
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const slow = subscribe(
    users.joined,
    async ({ event: text, jobs, tx }) => {
      await jobs.enqueue(mail, text, LATER)
      await tx.query('select 1')
      started.resolve()
      await released.promise
    },
    { subscriber: 'slow' },
  )
  const worker = await app.startWorker({ jobs: [mail], subscriptions: [slow] })
  await worker.emit(users.joined, 'ada-at', { tenant: 'acme' })
  await started.promise
  const tx = await app.session()
  const [{ pid }] = (await tx.query('select pg_backend_pid() as pid')).rows
  await tx.query('begin')

  const erasing = worker.in(tx).eraseTenant('acme')
  await eventually(
    async () => (await app.rows(`select from unnest(pg_blocking_pids(${pid}))`)).length > 0,
  )
  released.resolve()
  await erasing
  await tx.query('commit')

  await worker.settle()
  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
})

test('an erasure commits or rolls back with the transaction of each client', async () => {
  await using app = await openApplication()
  const refuse = subscribe(users.changed, ({ fail }) => fail('No.'), { subscriber: 'refuse' })
  const worker = await app.startWorker({
    jobs: [mail, announce],
    workflows: [waiting],
    subscriptions: [reject, greet, refuse],
  })
  const holdfast = app.connect()
  const { id } = await worker.jobs.enqueue(announce, 'bob-at')
  await worker.jobs.enqueue(announce, 'ada-at', { tenant: 'acme' })
  await worker.workflows.start(waiting, 'ada-at', { tenant: 'acme' })
  await worker.emit(users.changed, 'ada-at', { tenant: 'acme' })
  await worker.settle()

  for (const client of INSTALLED_CLIENTS) {
    const own = await client.open(app.url)
    const isLast = client === INSTALLED_CLIENTS.at(-1)
    const erase = async (tx: unknown): Promise<void> => {
      const inTx = holdfast.in(Object(tx))
      const expected = { jobs: 2, runs: 1, schedules: 0, events: 2, responses: 0 }
      assert.deepEqual(await inTx.eraseTenant('acme'), expected, client.name)
      assert.equal((await inTx.jobs.erase(announce, id)).changed, 1, client.name)
      if (!isLast) throw new Error('Roll back.')
    }
    const ended = Promise.resolve(own.begin(erase)).finally(() => own.close())
    await (isLast ? ended : assert.rejects(ended, /Roll back/))
  }

  assert.deepEqual(await tablesWith(app, 'ada-at'), [])
  assert.deepEqual(await tablesWith(app, 'bob-at'), [])
})

test('an event that a copy of the database holds back is not erased as a dead letter', async () => {
  await using app = await openApplication()
  const worker = await app.startWorker({ jobs: [announce], subscriptions: [reject] })
  await worker.jobs.enqueue(announce, 'ada-at')
  await worker.settle()
  await app.rows(`update hf.waiting_event set error_code = 'HF_DB_RESTORED'`)

  const { changed, reasons } = await worker.jobs.erase(announce, { input: 'ada-at' })

  assert.equal(changed, 0)
  assert.match(JSON.stringify(reasons), /not delivered yet/)
})

test('a transaction with an old snapshot cannot erase a tenant', async () => {
  await using app = await openApplication()
  const worker = await app.startWorker({ jobs: [mail] })
  const tx = await app.session()

  await tx.query('begin isolation level repeatable read')

  await assert.rejects(worker.in(tx).eraseTenant('acme'), { fix: /read committed/ })
})

test('a run that is canceled and has not ended is skipped with that reason, until a worker has ended it', async () => {
  await using app = await openApplication()
  const { workflows } = app.connect()
  await workflows.start(waiting, 'w1')
  await workflows.cancel(waiting, 'w1')

  assert.match(
    JSON.stringify(await workflows.erase(waiting, 'w1')),
    /is canceled, but has not ended/,
  )

  await app.startWorker({ workflows: [waiting] })
  await workflows.wait(waiting, 'w1')
  assert.equal((await workflows.erase(waiting, 'w1')).changed, 1)
})
