/** A pause and a limit of one name are set, cleared and deleted independently. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { job } from 'holdfast'
import { runCli } from '../../../support/command-line.ts'
import { eventually } from '../../../support/eventually.ts'
import { openStoredWork } from '../../../console/stored-work.ts'

const target = 'worker#encode'

async function open(t: TestContext) {
  const stored = await openStoredWork(t, 'encode')
  const encode = job({ name: 'encode', concurrency: 50, run: () => stored.held })
  const worker = await stored.start({ jobs: [encode], lease: '5m' })
  const assertInForce = async (...expected: object[]): Promise<void> => {
    const { overrides } = await stored.operate('overrides.list', {})
    assert.deepEqual(new Set(overrides.map(({ limits }) => limits)), new Set(expected))
  }
  /** Lets time pass, and makes the next change, which deletes the changes that are past their retention. */
  const age = async (interval: string): Promise<void> => {
    await stored.database.query(
      'update hf.override set starts_at = starts_at - $1::interval, ends_at = ends_at - $1::interval',
      [interval],
    )
    await stored.operate('overrides.set', { target, tenant: 'other', pause: true })
    await stored.operate('overrides.clear', { target, tenant: 'other' })
  }
  return { ...stored, worker, encode, assertInForce, age }
}

test('a client changes a pause and a limit independently', async (t) => {
  const { worker, encode, assertInForce, release } = await open(t)
  const { jobs } = worker
  await jobs.override(encode, { rate: 9 })
  await jobs.override(encode, { pause: true })
  await jobs.override(encode, { rate: null })
  await assertInForce({ pause: true })
  await jobs.override(encode, { concurrency: 2 })
  for (let count = 0; count < 5; count += 1) await jobs.enqueue(encode)
  await worker.settle()
  const countRunning = async () => (await jobs.count(encode, { status: 'running' })).count
  assert.equal(await countRunning(), 0)

  await jobs.override(encode, { pause: false })
  await eventually(async () => (await countRunning()) > 0)
  assert.equal(await countRunning(), 2)

  release()
  await jobs.override(encode, { pause: true })
  await jobs.override(encode, null)
  await assertInForce()
})

test("an operator's pause keeps a limit when it is cleared, expires or is deleted", async (t) => {
  const { worker, encode, environment, operate, assertInForce, age } = await open(t)
  const clear = (...options: string[]) =>
    runCli(['overrides', 'clear', target, ...options, 'test/core/jobs/letters'], environment)
  await worker.jobs.override(encode, { concurrency: 2 })
  await operate('overrides.set', { target, pause: true })
  await age('1 year')
  assert.match((await clear()).errors, /both a pause and limits/)
  await clear('--only', 'pause')
  await assertInForce({ concurrency: 2 })

  await operate('overrides.set', { target, pause: true, for: '10m' })
  for (const interval of ['1 hour', '2 days', '1 year']) {
    await age(interval)
    await assertInForce({ concurrency: 2 })
  }
})

test('an override of version 0.3 applies, and what it has replaced never returns', async (t) => {
  const { worker, encode, database, assertInForce, age } = await open(t)
  await database.query(
    `insert into hf.override
     select gen_random_uuid(), $1, '', '', limits::jsonb, 'ada', 'a test', now() - age::interval, '9999-01-01 00:00Z'
     from (values ('{"pause":true}', '2 s'), ('{"concurrency":2}', '1 s')) as stored (limits, age)`,
    [target],
  )
  await assertInForce({ concurrency: 2 })

  await worker.jobs.override(encode, { concurrency: null })
  await age('1 year')
  await assertInForce()
})
