/** Stored values with `encryptionKeys`: what the database and the log get, and what each kind of process can do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, type Holdfast, job, subscribe, workflow } from 'holdfast'
import { createConsole } from 'holdfast/console'
import { Pool } from 'pg'
import * as v from 'valibot'
import { z } from 'zod'
import { consoleRequest } from '../../support/console-request.ts'
import { eventually } from '../../support/eventually.ts'
import { autocommit } from '../../support/holdfast.ts'
import { dumpDatabase } from '../../support/pg-dump.ts'
import { openApplication } from '../client/rig.ts'

const [OLD, NEW] = ['a'.repeat(64), `${'B'.repeat(43)}=\n`]
const SECRET = 'xyzzy'
const WAIT = { timeout: '2m' } as const

const echo = job({
  name: 'echo',
  input: z.string(),
  result: z.string(),
  onDuplicate: 'replace',
  run: ({ input }) => input,
})

const stopped = job({
  name: 'stopped',
  input: z.string(),
  checkpoint: z.string(),
  async run({ input, progress, saveCheckpoint, fail }) {
    progress({ done: 1, message: `${input} progress` })
    await saveCheckpoint(`${input} checkpoint`)
    return fail('stopped')
  },
})

/** Valibot quotes the value that it rejects. */
const invalid = job({
  name: 'invalid',
  input: z.string(),
  result: v.pipe(v.string(), v.email()),
  run: ({ input }) => input,
})

const chat = workflow({
  name: 'chat',
  input: z.object({ id: z.string(), text: z.string().trim(), turn: z.int().default(0) }),
  id: ({ id }) => id,
  events: { reply: z.string(), unused: z.string() },
  output: z.string(),
  async run(w, { id, text, turn }) {
    // This is long enough to be archived.
    const long = await w.step('write', ({ write, progress }) => {
      write(`${text} ${turn}`)
      progress({ done: 1, message: text })
      return text.repeat(1_500)
    })
    if (turn === 0) return w.again({ id, text: ` ${text} `, turn: 1 })
    const echoed = await w.child('echo', echo, text)
    await w.fanOut('all', echo, { items: ({ after }) => (after === undefined ? [text] : []) })
    const reply = await w.wait('reply', 'reply', { timeout: '1h' })
    return [long.length, echoed, reply?.payload]
  },
})

const mail = events('mail', { sent: event({ payload: z.string() }) })

function declareSubscriptions(received: string[]) {
  return [
    subscribe(mail.sent, ({ event: text }) => void received.push(text), { subscriber: 'reader' }),
    subscribe(mail.sent, ({ fail }) => fail('refused'), { subscriber: 'refuser' }),
  ]
}

function respond(holdfast: Holdfast, db: Pool, body: string): Promise<Response> {
  const headers = { 'idempotency-key': 'k'.repeat(32) }
  const request = new Request('http://shop/orders', { method: 'POST', headers, body })
  return holdfast.respondOnce(request, { db, caller: 'ada' }, () => Response.json({ body }))
}

test('no value reaches the database or the log, and the application and the console read each', async () => {
  await using app = await openApplication('workflows')
  const [received, log]: [string[], unknown[]] = [[], []]
  const worker = await app.startWorker({
    jobs: [echo, stopped, invalid],
    workflows: [chat],
    subscriptions: declareSubscriptions(received),
    encryptionKeys: async () => OLD,
    onLog: (line) => void log.push(line),
    onTelemetry: (each) => void log.push(each),
  })
  const environment = { DATABASE_URL: app.url, HOLDFAST_ENCRYPTION_KEYS: OLD }
  const client = app.connect({ environment })
  const { jobs, workflows } = client
  await using stack = new AsyncDisposableStack()
  const pool = stack.adopt(new Pool({ connectionString: app.url }), (each) => each.end())

  await jobs.enqueue(echo, 'first', { uniqueKey: 'u', delay: '1h' })
  const replaced = await jobs.enqueue(echo, SECRET, { uniqueKey: 'u' })
  const { id } = await jobs.enqueue(stopped, SECRET, { tenant: 'acme' })
  await jobs.enqueue(invalid, SECRET)
  await jobs.schedule(echo, 'daily', { cron: '0 0 * * *', input: `${SECRET} daily` })
  await app.rows(`update hf.job_schedule
    set slot_at = slot_at - interval '24 hours', next_at = next_at - interval '24 hours'`)
  await workflows.send(chat, 'c', 'unused', SECRET)
  await workflows.start(chat, { id: 'c', text: SECRET })
  await workflows.send(chat, 'c', 'reply', `${SECRET} reply`, { idempotencyKey: 'r' })
  await client.emit(mail.sent, SECRET)
  await client.emit(mail.sent, SECRET, { delay: '1h' })
  await respond(client, pool, SECRET)
  await client.in(autocommit(await app.session())).runOnce('once', async () => SECRET)
  await worker.settle(WAIT)

  assert.deepEqual(received, [SECRET])
  assert.equal((await jobs.get(echo, replaced.id))?.result, SECRET)
  assert.ok((await jobs.list(echo)).items.some(({ input }) => input === `${SECRET} daily`))
  assert.partialDeepStrictEqual(await jobs.get(stopped, id, { tenant: 'acme' }), {
    input: SECRET,
    progress: { done: 1, message: `${SECRET} progress` },
  })
  assert.partialDeepStrictEqual(await workflows.wait(chat, 'c', WAIT), {
    result: [7_500, SECRET, `${SECRET} reply`],
    progress: { message: SECRET },
  })
  const watched = await Array.fromAsync(workflows.watch(chat, 'c'))
  assert.deepEqual(
    watched.flatMap((each) => (each.type === 'output' ? each.value : [])),
    [`${SECRET} 0`, `${SECRET} 1`],
  )
  assert.deepEqual(await (await respond(client, pool, SECRET)).json(), { body: SECRET })

  const dump = await dumpDatabase(app.url, '--data-only')
  for (const table of 'job_schedule workflow_step workflow_event workflow_output outbox waiting_event inbox'.split(
    ' ',
  ))
    assert.match(dump, new RegExp(`INSERT INTO hf.${table} .*encrypted`))
  assert.deepEqual(`${dump}\n${JSON.stringify(log)}`.match(new RegExp(`.{0,80}${SECRET}`)), null)

  const show = async (canReadPayloads: boolean, encryptionKeys: string): Promise<string[]> => {
    const user = () => ({ name: 'ada', canView: true, canReadPayloads })
    const opened = stack.adopt(createConsole({ environment, encryptionKeys, user }), (each) =>
      each.close(),
    )
    const pages = [
      ['GET /api/job', { name: 'stopped', id }],
      ['GET /api/workflow', { name: 'chat', id: 'c' }],
      ['GET /api/dead-letters/preview', { edge: 'mail>refuser' }],
    ] as const
    const texts: string[] = []
    for (const [route, given] of pages) {
      const response = await opened.fetch(
        consoleRequest('http://shop/', route, { service: 'worker', ...given }),
      )
      texts.push(await response.text())
      assert.equal(response.status, 200, texts.at(-1))
    }
    return texts
  }
  for (const page of await show(true, OLD))
    assert.ok(page.includes(SECRET) && !page.includes('encrypted'), page)
  for (const page of await show(false, OLD)) assert.doesNotMatch(page, /xyzzy|encrypted/)
  for (const page of await show(true, NEW))
    assert.ok(page.includes('HF_KEY_MISSING') && !page.includes('unreadable'), page)

  await assert.rejects(jobs.list(echo, { input: SECRET }), /cannot compare encrypted inputs/)
  assert.partialDeepStrictEqual(await app.connect().workflows.erase(chat, 'c'), { changed: 1 })
})

test('work and repeated requests survive turning the encryption on and rotating its key', async () => {
  await using app = await openApplication('workflows')
  await using stack = new AsyncDisposableStack()
  const pool = stack.adopt(new Pool({ connectionString: app.url }), (each) => each.end())
  const stages = [undefined, OLD, `${NEW},${OLD}`]
  const ids = new Set<string>()
  for (const [stage, encryptionKeys] of stages.entries()) {
    const worker = await app.startWorker({ jobs: [echo], workflows: [chat], encryptionKeys })
    const { jobs, workflows } = worker
    ids.add((await jobs.enqueue(echo, 'later', { uniqueKey: 'u', delay: '1h' })).id)
    for (let earlier = 0; earlier <= stage; earlier += 1) {
      const id = `c${earlier}`
      assert.equal((await workflows.start(chat, { id, text: id })).isNew, earlier === stage)
      await assert.rejects(workflows.start(chat, { id, text: 'other' }), {
        code: 'HF_WORKFLOW_CONFLICT',
      })
      await workflows.send(chat, id, 'unused', id, { idempotencyKey: 'k' })
      const request = (body: string) =>
        new Request('http://shop/', {
          method: 'POST',
          headers: { 'idempotency-key': id.repeat(16) },
          body,
        })
      const answer = (body: string) =>
        worker.respondOnce(request(body), { db: pool, caller: 'ada' }, () => Response.json(stage))
      assert.equal(await (await answer(id)).json(), earlier)
      assert.equal((await answer('other')).status, 422)
    }
    await worker.settle(WAIT)
    if (stage === stages.length - 1)
      for (const id of ['c0', 'c1', 'c2']) {
        await workflows.send(chat, id, 'reply', 'bye')
        assert.deepEqual((await workflows.wait(chat, id, WAIT))?.result, [3_000, id, 'bye'])
      }
    await worker.drain()
  }
  assert.equal(ids.size, 1)
  assert.deepEqual(await app.rows('select count(*)::int from hf.workflow_event'), [[3]])
})

test('a worker runs nothing that is swapped or has another key, uses no attempt, and runs the rest', async () => {
  await using app = await openApplication('workflows')
  const received: string[] = []
  const work = {
    jobs: [echo],
    workflows: [chat],
    subscriptions: declareSubscriptions(received).slice(0, 1),
  }
  const [own, other] = [OLD, NEW].map((encryptionKeys) =>
    app.connect({ encryptionKeys, subscriptions: work.subscriptions }),
  )
  assert.ok(own && other)
  const [good, swapped] = await own.jobs.enqueueMany(echo, [
    { input: 'good' },
    { input: 'swapped' },
  ])
  await app.rows(
    `update hf.job set input = (select input from hf.job where id = '${good?.id}') where id = '${swapped?.id}'`,
  )
  const foreign = await other.jobs.enqueue(echo, 'foreign')
  await other.workflows.start(chat, { id: 'c', text: 'foreign' })
  await other.emit(mail.sent, 'foreign')

  const worker = await app.startWorker({ ...work, encryptionKeys: OLD })
  const errors = `select substring(error from 'HF_\\w+'), failures from hf.job where error is not null
    union all select substring(error from 'HF_\\w+'), failures from hf.waiting_event order by 1`
  const missing = ['HF_KEY_MISSING', 0]
  await eventually(async () =>
    assert.deepEqual(await app.rows(errors), [
      ['HF_DECRYPTION_FAILED', 0],
      missing,
      missing,
      missing,
    ]),
  )
  assert.equal((await own.jobs.wait(echo, good?.id ?? '', WAIT))?.result, 'good')
  await worker.drain()

  await app.startWorker({ ...work, encryptionKeys: [OLD, NEW] })
  await other.workflows.send(chat, 'c', 'reply', 'bye')
  assert.equal(
    (await app.connect({ encryptionKeys: [OLD, NEW] }).workflows.wait(chat, 'c', WAIT))?.status,
    'completed',
  )
  await eventually(async () => (await other.jobs.get(echo, foreign.id))?.status === 'completed')
  await eventually(() => assert.deepEqual(received, ['foreign']))
})

test('a worker releases a run whose input it can read, but not its event', async () => {
  await using app = await openApplication('workflows')
  await app.connect({ encryptionKeys: OLD }).workflows.start(chat, { id: 'c', text: 'hi' })
  await app.connect({ encryptionKeys: [NEW, OLD] }).workflows.send(chat, 'c', 'reply', 'bye')

  await app.startWorker({ workflows: [chat], encryptionKeys: OLD })

  const released = `select from hf.job where run_id = 'c' and owner is null and error like '%HF_KEY_MISSING%'`
  await eventually(async () => (await app.rows(released)).length === 1)
})

test('an encrypted database refuses processes and SQL without a key, unless the keys include `none`', async () => {
  await using app = await openApplication('workflows')
  const work = { jobs: [echo], workflows: [chat], subscriptions: declareSubscriptions([]) }
  await (await app.startWorker({ ...work, encryptionKeys: OLD })).drain()
  const keyless = app.connect()
  const session = autocommit(await app.session())
  const fromSql = `select hf.enqueue('echo', '"plain"', 1)`
  for (const store of [
    () => keyless.jobs.enqueue(echo, SECRET),
    () => keyless.jobs.schedule(echo, 'daily', { cron: '0 0 * * *', input: SECRET }),
    () => keyless.workflows.start(chat, { id: 'c', text: SECRET }),
    () => keyless.workflows.send(chat, 'c', 'reply', SECRET),
    () => keyless.emit(mail.sent, SECRET),
    () => keyless.in(session).runOnce('once', async () => SECRET),
    () => app.rows(fromSql),
  ])
    await assert.rejects(store, /database is encrypted/)

  const { id } = await app.connect({ encryptionKeys: OLD }).jobs.enqueue(echo, SECRET)
  const codes: string[] = []
  const old = await app.startWorker({
    ...work,
    onTelemetry: (each) => void (each.type === 'error' && codes.push(each.code ?? '')),
  })
  await eventually(() => codes.includes('HF_KEY_MISSING'))
  await old.drain()
  assert.deepEqual(await app.rows('select status, started_at from hf.job'), [['ready', null]])

  const { jobs } = await app.startWorker({ ...work, encryptionKeys: [OLD, 'none'] })
  const [plain] = (await app.rows(fromSql)).flat()
  assert.equal((await jobs.wait(echo, id, WAIT))?.result, SECRET)
  assert.equal((await jobs.wait(echo, plain, WAIT))?.result, 'plain')
})
