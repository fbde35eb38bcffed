/** Jobs and runs take the same `delay`, `priority` and `tenant`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { forTenant } from '../../../src/core/jobs/actor.ts'
import { jobValues } from '../../../src/core/jobs/values.ts'

const seen: string[] = []
const note = job({
  name: 'note',
  concurrency: { max: 1 },
  run: ({ tenant }) => void seen.push(String(tenant)),
})
const trial = workflow({
  name: 'trial',
  input: z.string(),
  id: (id) => id,
  events: { paid: z.int() },
  deadline: '1h',
  concurrency: { max: 1 },
  async run(w, id) {
    await w.step('begin', () => seen.push(id))
    const event = await w.wait('payment', 'paid', { timeout: '1m' })
    await w.step('end', () => seen.push(`${id} ${w.tenant} ${event?.payload}`))
  },
})

test('the options of a start', async (t) => {
  await using app = await startTestSystem({ jobs: [note], workflows: [trial] })
  const { jobs, workflows } = app
  t.beforeEach(() => void seen.splice(0))

  await t.test('an argument that would be ignored is refused', async () => {
    // The types would reject these calls, but Node.js does not check them.
    const surplus = [{ tenant: 'acme' }] as unknown as []
    const calls = [
      () => jobs.enqueue(note, undefined, {}, ...surplus),
      () => jobs.overview(note, {}, ...surplus),
      () => workflows.start(trial, 'a', {}, ...surplus),
      () => workflows.send(trial, 'a', 'paid', 1, {}, ...surplus),
      () => job({ name: 'a', run() {} }, ...surplus),
      () => connect({}, ...surplus),
    ]
    for (const call of calls) assert.throws(call, /arguments, but takes at most/)
    await app.settle()
    assert.deepEqual(seen, [])
  })

  await t.test('an event does not start a delayed run, whose time limit begins later', async () => {
    const tenant = 'acme'
    await workflows.send(trial, 'early', 'paid', 1, { tenant })
    for (const id of ['early', 'late', 'canceled'])
      await workflows.start(trial, id, { delay: '1d', tenant })
    assert.equal(await workflows.send(trial, 'late', 'paid', 2, { tenant }), 'sent')
    await assert.rejects(workflows.cancel(trial, 'canceled'), /has no tenant/)
    assert.equal(await workflows.cancel(trial, 'canceled', { tenant }), 'canceled')
    await assert.rejects(workflows.send(trial, 'late', 'paid', 3), /has no tenant/)

    await app.advance('23h')
    assert.deepEqual(seen.slice(), [])
    await app.advance('2h')
    assert.deepEqual(seen.toSorted(), ['early', 'early acme 1', 'late', 'late acme 2'])
  })

  await t.test('a run with a higher priority starts first', async () => {
    const delay = new Date(app.now().getTime() + 60_000)
    for (const priority of [-1, 5, 0])
      await workflows.start(trial, `${priority}`, { delay, priority })
    await app.advance('5m')
    assert.deepEqual(seen.slice(0, 3), ['5', '0', '-1'])
  })

  await t.test('tenants take turns, and only its own tenant cancels a job', async () => {
    const entries = ['big', 'big', 'big', 'big', 'small'].map((tenant) => ({ input: 0, tenant }))
    const { id } = await jobs.enqueue(note, 0, { tenant: 'gone', delay: '1s' })
    assert.equal(await jobs.cancel(note, id, { tenant: 'big' }), 'not-found')
    assert.equal(await jobs.cancel(note, id, { tenant: 'gone' }), 'canceled')
    await jobs.enqueueMany(
      note,
      entries.map((each) => ({ ...each, delay: new Date(app.now().getTime() + 60_000) })),
    )
    await app.advance('2m')
    assert.equal(seen.length, 5)
    assert.ok(seen.indexOf('small') <= 1, seen.join())
  })
})

test('code that runs for a principal cannot name another tenant', () => {
  const access = { principal: { id: 'ada', tenant: 'acme' } }
  assert.equal(forTenant(access, 'acme', jobValues), access)
  assert.throws(() => forTenant(access, 'zeta', jobValues), /not the tenant of the principal/)
  assert.throws(() => forTenant({ principal: { id: 'ada' } }, 'zeta', jobValues), /not the tenant/)
  assert.throws(() => forTenant({ principal: undefined }, '', jobValues), /1 to 255/)
})
