import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, quota, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { Client } from 'pg'
import { z } from 'zod'
import { postgres } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { JobRig } from '../../jobs/rig.ts'
import { quick, startRepairs, Vendor } from '../repairs/rig.ts'

const ALL = { createdAfter: new Date(0) }

test('a retry by filter continues failed runs, and leaves one that was compensated', async () => {
  const vendor = new Vendor(/ship/)
  const order = workflow({
    ...quick,
    name: 'order',
    async run(w, id) {
      await w.step('reserve', vendor.apply(`reserve ${id}`), id === 'undone' ? vendor.undo : {})
      await w.step('ship', vendor.apply(`ship ${id}`), { compensate: false })
    },
  })
  await using app = await startRepairs([order])
  const { workflows } = app.worker
  for (const id of ['plain', 'undone']) await workflows.start(order, id)
  assert.equal((await workflows.wait(order, 'plain'))?.status, 'failed')
  assert.equal((await workflows.wait(order, 'undone'))?.status, 'compensated')
  assert.equal((await workflows.count('*', { status: 'failed', error: '503' })).count, 1)
  vendor.down = undefined

  const report = await workflows.retry('*', ALL)

  assert.partialDeepStrictEqual(report, { changed: 1, reasons: [{ name: 'order', id: 'undone' }] })
  assert.partialDeepStrictEqual(await workflows.wait(order, 'plain'), {
    status: 'completed',
    input: 'plain',
  })
  assert.deepEqual(vendor.effects, ['reserve plain', 'ship plain'])
})

test('a run leaves the line of a quota when an operator records the result of its step', async () => {
  const rate = quota({ name: 'bank', max: 1, per: '1d' })
  const pay = workflow({
    ...quick,
    name: 'pay',
    run: (w) => w.step('send', () => Promise.reject(new Error('timeout')), { rate }),
  })
  await using app = await startRepairs([pay])
  await app.worker.workflows.start(pay, 'p')
  await eventually(async () => assert.match(await app.cli('workflows show pay p'), /under a quota/))

  await app.cli('workflows retry pay p --assume succeeded --result null --reason paid')

  assert.equal((await app.worker.workflows.wait(pay, 'p'))?.status, 'completed')
})

test('the command that is printed for a result that cannot be stored works as it is', async () => {
  const notify = workflow({
    ...quick,
    name: 'notify',
    run: async (w) => void (await w.step('post', () => new Response())),
  })
  await using app = await startRepairs([notify])
  await app.worker.workflows.start(notify, 'n')
  await app.worker.settle()
  const [, command = ''] = /`holdfast (.*?)`/.exec(await app.cli('workflows show notify n')) ?? []

  await app.cli(command.replace('NAME ID', 'notify n').replace('JSON', 'null'))

  assert.equal((await app.worker.workflows.wait(notify, 'n'))?.status, 'completed')
})

test('erasing a run removes the payloads of its tree, and keeps its status and its ID', async () => {
  const input = z.object({ id: z.string(), email: z.string() })
  const mail = job({ name: 'mail', input, result: z.string(), run: (each) => each.input.email })
  const check = workflow({
    name: 'check',
    input,
    id: ({ id }) => id,
    run: (w, given) => w.child('mail', mail, given),
  })
  const signup = workflow({
    name: 'signup',
    input,
    id: ({ id }) => id,
    key: ({ email }) => email,
    events: { note: z.string() },
    retry: ['1ms'],
    async run(w, given) {
      await w.child('check', check, given)
      await w.wait('go', 'note', { timeout: '1h' })
      await w.step('greet', () => Promise.reject(new Error(`bounced: ${given.email}`)))
    },
  })
  await using app = await startRepairs([signup, check], [mail])
  const { jobs, workflows } = app.worker
  const user = { id: 'u1', email: 'ada-at-example' }
  const theirs = { input: { email: user.email } }
  await workflows.start(signup, user)
  await workflows.wait(signup, 'u1', { step: 'go', timeout: '10s' })

  assert.partialDeepStrictEqual(await workflows.erase('*', theirs), { changed: 0, skipped: 2 })
  for (const _ of ['taken', 'left']) await workflows.send(signup, 'u1', 'note', user.email)
  const ended = await workflows.wait(signup, 'u1', { timeout: '10s' })
  assert.partialDeepStrictEqual(await workflows.erase(check, 'u1'), { changed: 0, skipped: 1 })
  assert.partialDeepStrictEqual(await jobs.erase(mail, theirs), { changed: 0, skipped: 1 })
  assert.equal((await workflows.erase(signup, theirs)).changed, 1)
  const late = { idempotencyKey: user.email }
  assert.equal(await workflows.send(signup, 'u1', 'note', user.email, late), 'too-late')

  const db = new Client(app.url)
  await db.connect()
  const tables = ['job', 'workflow_step', 'workflow_event', 'workflow_event_key'].map(
    (each) => `select t::text from hf.${each} t`,
  )
  const { rows } = await db.query(tables.join(' union all '))
  await db.end()
  assert.equal(rows.length, 3)
  assert.doesNotMatch(JSON.stringify(rows), /ada-at/)
  const { status, endedAt } = ended ?? assert.fail()
  assert.partialDeepStrictEqual(await workflows.get(signup, 'u1'), {
    status,
    endedAt,
    isErased: true,
  })
  assert.deepEqual(await workflows.start(signup, user), { id: 'u1', isNew: false })
  assert.match((await workflows.retry(signup, 'u1')).reasons[0]?.reason ?? '', /was erased/)
  assert.match(await app.cli('workflows restart signup u1 --yes'), /was erased/)
  assert.match(await app.cli('workflows show signup u1'), new RegExp(status))
})

test('an event for a run that has not started is listed under its tenant', async () => {
  const signup = workflow({
    ...quick,
    name: 'signup',
    events: { note: z.string() },
    async run() {},
  })
  await using app = await startRepairs([signup])
  await app.worker.workflows.send(signup, 'early', 'note', '', { tenant: 'acme' })

  assert.match(await app.cli('workflows list --status unmatched --tenant acme'), /early/)
})

test("a handler reaches only its tenant's work, and a client that of all tenants", async () => {
  const nap = workflow({ ...quick, name: 'nap', run: (w) => w.sleep('rest', '1d') })
  const ping = job({ name: 'ping', input: z.string(), run() {} })
  await using rig = await JobRig.open(postgres, { workflows: [nap], jobs: [ping] })
  const ids = new Map<string, string>()
  for (const tenant of ['a/%', 'b'])
    await rig.handle(async ({ jobs, workflows }) => {
      await workflows.start(nap, 'n')
      ids.set(tenant, (await jobs.enqueue(ping, '', { delay: '1d', uniqueKey: 'u' })).id)
    }, tenant)

  await rig.handle(async ({ jobs, workflows }) => {
    assert.equal((await workflows.cancel('*', { id: 'n' })).changed, 1)
    assert.equal((await jobs.cancel('*', { uniqueKey: 'u' })).changed, 1)
    assert.equal(await jobs.get('*', ids.get('b') ?? ''), undefined)
    await assert.rejects(jobs.list('*', { tenant: 'b' }), /only the work of that user/)
  }, 'a/%')

  const { items } = await rig.outside().list(ping, { uniqueKey: 'u' })
  assert.deepEqual(
    items.map(({ tenant, status }) => [tenant, status]),
    [
      ['b', 'scheduled'],
      ['a/%', 'canceled'],
    ],
  )
  assert.equal((await rig.outside().get('*', ids.get('b') ?? ''))?.tenant, 'b')
})

test('a wait in the test kit lets simulated time pass', async () => {
  const nap = workflow({ ...quick, name: 'nap', run: (w) => w.sleep('rest', '2s') })
  await using app = await startTestSystem({ workflows: [nap] })
  await app.workflows.start(nap, 'n')

  assert.equal((await app.workflows.wait(nap, 'n', { timeout: '1s' }))?.status, 'waiting')
  assert.equal((await app.workflows.overview(nap)).counts.waiting.count, 1)
  assert.equal((await app.workflows.wait(nap, 'n'))?.status, 'completed')
})
