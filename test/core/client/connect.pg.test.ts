/** `connect`: a process without a worker, which may be deployed before the first one. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { connect, job, type TelemetryEvent, workflow } from 'holdfast'
import { z } from 'zod'
import { eventually } from '../../support/eventually.ts'
import { openApplication } from './rig.ts'
import { autocommit } from '../../support/holdfast.ts'

const mail = job({ name: 'mail', input: z.int() })
const trial = workflow({ name: 'trial', input: z.string(), id: (id) => id })

test('the first call creates the tables, also inside a transaction with an older snapshot', async () => {
  await using app = await openApplication()
  const [holdfast, tx] = [app.connect(), await app.session()]
  await tx.query('begin isolation level repeatable read')
  await tx.query(`select to_regnamespace('hf')`)

  const { jobs, workflows } = holdfast.in(tx)
  await jobs.enqueue(mail, 1)
  await workflows.start(trial, 'ada')
  await holdfast.in(tx).jobs.enqueue(mail, 2)
  await tx.query('commit')

  assert.deepEqual(await app.rows('select count(*)::int from hf.job'), [[3]])
  const recorded = `select from hf.job_worker union all select from hf.workflow_start union all select from hf.job_declaration`
  assert.deepEqual(await app.rows(recorded), [])

  await using other = await openApplication()
  await assert.rejects(
    app
      .connect()
      .in(autocommit(await other.session()))
      .jobs.enqueue(mail, 3),
    /not on the client's database/,
  )
})

test('a failed first call is not remembered, a burst waits, and only commits are reported', async () => {
  await using app = await openApplication()
  const environment: Record<string, string> = {}
  const events: TelemetryEvent[] = []
  const holdfast = app.connect({ environment, onTelemetry: (event) => events.push(event) })
  await assert.rejects(holdfast.jobs.enqueue(mail, 0), { fix: /DATABASE_URL/ })
  environment['DATABASE_URL'] = app.url
  await app.rows('create schema hf; create table hf.job ()')
  await assert.rejects(holdfast.jobs.enqueue(mail, 0), { code: 'HF_MIGRATION_FAILED' })
  await app.rows('drop table hf.job')

  const burst = Array.from({ length: 1_100 }, (_, n) => holdfast.jobs.enqueue(mail, n))
  await Promise.all(burst)
  await holdfast.in(autocommit(await app.session())).jobs.enqueue(mail, 0)

  assert.equal(events.length, 1_100)
  const own = `select count(*) <= 4 from pg_stat_activity where datname = current_database() and application_name = 'holdfast'`
  assert.deepEqual(await app.rows(own), [[true]])
  await Promise.all([holdfast.jobs.enqueue(mail, 0), holdfast.close()])
  await assert.rejects(holdfast.jobs.enqueue(mail, 0), { code: 'HF_DRAINING' })
})

test('a script ends after its last call, without `close`', async () => {
  await using app = await openApplication()
  const script = `
    import { connect, job } from 'holdfast'
    connect().jobs.enqueue(job({ name: 'mail' }), 1).then(({ isNew }) => console.log(isNew))`
  const flags = process.execArgv.filter((each) => each.startsWith('--conditions'))
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [...flags, '--input-type=module', '--eval', script],
    { env: { ...process.env, DATABASE_URL: app.url }, timeout: 60_000 },
  )
  assert.equal(stdout.trim(), 'true')
})

test("a declaration without `run` leaves retention, duplicates and time limits to the worker's", async () => {
  await using app = await openApplication()
  const holdfast = app.connect()
  await holdfast.jobs.enqueue(mail, 0)
  await holdfast.workflows.start(trial, 'ada')

  await app.startWorker({
    jobs: [job({ name: 'mail', retention: '1h', onDuplicate: 'replace', run() {} })],
    workflows: [
      workflow({
        name: 'trial',
        id: String,
        retention: '1h',
        deadline: '2h',
        run: (w) => w.sleep('long', '1d'),
      }),
    ],
  })
  const later = { uniqueKey: 'k', delay: '1d' } as const
  await holdfast.jobs.enqueue(mail, 1, later)
  await holdfast.jobs.enqueueMany(mail, [
    { input: 2, ...later },
    { input: 3, ...later },
    { input: 4, ...later, tenant: 'acme' },
  ])

  const busy = `select from hf.job where status in ('ready', 'running')`
  await eventually(async () => (await app.rows(busy)).length === 0, 'the worker has started both')
  assert.deepEqual(
    await app.rows(
      `select input::text, status, retention_ms, checkpoint->>'timeoutMs' from hf.job order by name, 1`,
    ),
    [
      ['0', 'completed', 3_600_000, null],
      ['3', 'scheduled', 3_600_000, null],
      ['4', 'scheduled', 3_600_000, null],
      ['"ada"', 'scheduled', 3_600_000, '7200000'],
    ],
  )
})

test('a transaction needs no database of the client, but says so if the tables are missing', async () => {
  await using app = await openApplication()
  const { jobs } = connect({ environment: {} }).in(autocommit(await app.session()))
  await assert.rejects(jobs.enqueue(mail, 0), { fix: /`connect`/ })
})
