/**
 * The round trips, reads and commits of a worker stay few, however many types are declared and however many jobs
 * wait or were canceled. Claims and completions that share a statement still fail independently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Job, job, quota, workflow } from 'holdfast'
import { z } from 'zod'
import { countTurns, range } from '../../conformance/work-queue/rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { hang, startCountedWorker } from './counted-worker.ts'
import { entries } from '../jobs/rig.ts'

type CountedWorker = Awaited<ReturnType<typeof startCountedWorker>>

/** Runs ten jobs, one after another, and returns the number of rows that were read meanwhile. */
function countRowsRead(rig: CountedWorker, mail: Job<unknown>): Promise<number> {
  return rig.count('seq_tup_read + idx_tup_fetch', async () => {
    for (const n of range(10)) {
      await rig.jobs.enqueue(mail, n)
      await rig.time.notify()
      await rig.time.advance(50)
    }
  })
}

for (const limits of [{ rate: { max: 1, per: '1h' } }, { concurrency: { max: 1 } }] as const)
  test(`a job reads at most 120 rows beside 400 that wait for ${JSON.stringify(limits)}`, async () => {
    let done = 0
    const mail = job({ name: 'mail', run: () => void (done += 1) })
    const sync = job({ name: 'sync', ...limits, run: hang })
    await using rig = await startCountedWorker([mail, sync])
    await rig.jobs.enqueue(sync, 0)
    await rig.time.notify()
    for (const n of range(400)) await rig.jobs.enqueue(sync, n)
    await rig.time.notify()

    const rows = await countRowsRead(rig, mail)

    assert.equal(done, 10)
    assert.ok(rows / done <= 120, `${rows / done} rows`)
  })

test('a job reads at most 120 rows beside 400 runs that wait for a quota', async () => {
  let done = 0
  const mail = job({ name: 'mail', run: () => void (done += 1) })
  const rate = quota({ name: 'provider', max: 1, per: '1h' })
  const ask = workflow({
    name: 'ask',
    id: String,
    key: String,
    run: (w) => w.step('call', () => {}, { rate }),
  })
  await using rig = await startCountedWorker([mail], { workflows: [ask] })
  for (const n of range(401)) await holdfast.in(rig.db).workflows.start(ask, n)
  await rig.time.notify()
  const waiting = 'select count(*) from hf.job where quota_id is not null'
  await rig.time.advanceUntil(async () => (await rig.selectNumber(waiting)) === 400)

  const rows = await countRowsRead(rig, mail)

  assert.equal(done, 10)
  assert.ok(rows / done <= 120, `${rows / done} rows`)
})

async function countScans(unused: number): Promise<number> {
  let done = 0
  const mail = job({ name: 'mail', run: () => void (done += 1) })
  const others = range(unused).map((n) => job({ name: `job${n}`, run() {} }))
  await using rig = await startCountedWorker([mail, ...others])
  return await rig.count('idx_scan', async () => {
    for (const n of range(10)) {
      await rig.jobs.enqueue(mail, n)
      await rig.time.notify('mail')
      await rig.time.advance(50)
    }
    assert.equal(done, 10)
  })
}

test('99 unused types add no index scans to a job', async () => {
  assert.equal(await countScans(99), await countScans(0))
})

for (const limits of [{}, { concurrency: { max: 5 } }, { rate: { max: 5, per: '1s' } }] as const)
  test(`30 jobs of 30 types with the limits ${JSON.stringify(limits)} start within 8 round trips`, async () => {
    const startedAfter: number[] = []
    const run = (): Promise<void> => (startedAfter.push(rig.time.roundTrips), hang())
    const types = range(30).map((n) => job({ name: `job${n}`, ...limits, run }))
    await using rig = await startCountedWorker(types)
    for (const each of types) await rig.jobs.enqueue(each, '')

    const before = rig.time.roundTrips
    await rig.time.notify()

    assert.equal(startedAfter.length, 30)
    assert.ok(Math.max(...startedAfter) - before <= 8, `${Math.max(...startedAfter) - before}`)
  })

test('a type whose claim fails does not stop the others', async () => {
  const types = ['broken', 'mail'].map((name) => job({ name, run: hang }))
  await using rig = await startCountedWorker(types)
  await rig.db.query(`alter table hf.job add check (name <> 'broken' or status <> 'running')`)
  for (const each of types) await rig.jobs.enqueue(each, '')

  await rig.time.advance(1_000, 2)

  assert.equal(await rig.selectNumber(`select count(*) from hf.job where status = 'running'`), 1)
})

for (const [lanes, account] of [
  ['keys', `''`],
  ['tenants', 'n'],
])
  test(`the jobs among and after 1,500 canceled ${lanes} start within 200 round trips`, async () => {
    const started: unknown[] = []
    const sync = job({
      name: 'sync',
      concurrency: { max: 1 },
      run: ({ input }) => void started.push(input),
    })
    await using rig = await startCountedWorker([sync])
    await rig.db.query(`insert into hf.job (name, tenant, id, status, wake_at, account, key, input)
      select 'sync', '', gen_random_uuid(), 'ready', clock_timestamp(), ${account}, n, to_json(n)
      from generate_series(1, 1500) as n`)
    await rig.db.query(
      `update hf.job set status = 'canceled', expires_at = 'infinity' where key <> '300'`,
    )
    await rig.jobs.enqueue(sync, 'new')

    const before = rig.time.roundTrips
    await rig.time.notify()

    assert.deepEqual(started, [300, 'new'])
    assert.ok(rig.time.roundTrips - before < 200, `${rig.time.roundTrips - before} round trips`)
    assert.equal(await countTurns(rig.db, 'job'), 0)
  })

test('at most 100 transactions complete a backlog of 500 jobs, each with its own result', async () => {
  const echo = job({
    name: 'echo',
    input: z.string(),
    result: z.string(),
    run: ({ input }) => input,
  })
  await using rig = await startCountedWorker([echo])

  await rig.jobs.enqueueMany(echo, entries(500))
  await rig.time.notify()

  const completed = `from hf.job where status = 'completed' and result::text = input::text`
  assert.equal(await rig.selectNumber(`select count(*) ${completed}`), 500)
  const commits = await rig.selectNumber(`select count(distinct xmin::text) ${completed}`)
  assert.ok(commits <= 100, `${commits} transactions`)
})

test('each job of a group has its own fence', async () => {
  const gate = Promise.withResolvers<void>()
  const wait = job({ name: 'wait', run: () => gate.promise })
  await using rig = await startCountedWorker([wait])
  await rig.jobs.enqueueMany(wait, entries(5))
  await rig.time.notify()

  for (const [index, change] of [`owner = 'other'`, 'is_canceled = true', 'commits = -1'].entries())
    await rig.db.query(`update hf.job set ${change} where input::text = '"${index}"'`)
  gate.resolve()
  await rig.time.settle()

  const { rows } = await rig.db
    .query(`select string_agg(input #>> '{}', ' ' order by input::text) as jobs
    from hf.job where status = 'completed' and attempt_history is null group by xmin::text`)
  assert.deepEqual(rows, [{ jobs: '3 4' }])
})
