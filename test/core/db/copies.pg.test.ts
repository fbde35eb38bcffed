/** A copy of a database holds back the unfinished work that it was copied with (docs/library/backup-and-restore.md). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, isHoldfastError, startWorker } from 'holdfast'
import pg from 'pg'
import { runCli } from '../../support/command-line.ts'
import {
  effects,
  invoice,
  orders,
  payout,
  reindex,
  report,
  sync,
  wire,
} from '../../support/copied/jobs.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { dumpDatabase } from '../../support/pg-dump.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const WORK = {
  jobs: [wire, reindex, sync],
  workflows: [payout],
  schedules: [report],
  subscriptions: [invoice],
}

/** What `leaveWork` leaves, in alphabetical order. The leased job may have run, so it never runs again. */
const COPIED = [
  'invoice a1',
  'invoice a2',
  'invoice delayed',
  'payout waiting',
  'report',
  'wire delayed',
  'wire ready',
  'wire scheduled',
]

function createDatabase(): Promise<string> {
  effects.length = 0
  return freshPostgresUrl('workflows')
}

async function start(url: string) {
  const errors: unknown[] = []
  const lines: string[] = []
  const worker = await startWorker({
    ...WORK,
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
    onError: (error) => void errors.push(error),
    onLog: (record) => void lines.push(JSON.stringify(record)),
  })
  return { ...worker, errors, lines, [Symbol.asyncDispose]: () => worker.drain() }
}

async function openClient<T>(url: string, use: (client: ReturnType<typeof connect>) => Promise<T>) {
  const client = connect({ environment: { DATABASE_URL: url } })
  return use(client).finally(() => client.close())
}

/** Returns a database on which a worker has run, and in which each kind of work is due. */
async function leaveWork(): Promise<string> {
  const url = await createDatabase()
  {
    await using worker = await start(url)
    await worker.workflows.start(payout, 'waiting')
    await worker.settle()
  }
  await openClient(url, async (client) => {
    await client.jobs.enqueue(wire, 'ready')
    await client.jobs.enqueue(wire, 'leased')
    await client.jobs.enqueue(wire, 'delayed', { delay: '1h' })
    await client.jobs.schedule(wire, 'monthly', { cron: '0 0 1 1 *', input: 'scheduled' })
    await client.emit(orders.placed, 'a1')
    await client.emit(orders.placed, 'a2')
    await client.emit(orders.placed, 'delayed', { delay: '1h' })
  })
  await queryOnce(
    url,
    `update hf.job set wake_at = now() - interval '1 minute' where status = 'scheduled';
     update hf.job set status = 'running', owner = 'gone', started_at = now(),
       wake_at = now() - interval '1 minute' where input::text = '"leased"';
     update hf.outbox set due_at = now() where due_at is not null;
     update hf.job_schedule set slot_at = slot_at - interval '1 year', next_at = slot_at - interval '1 year'`,
  )
  await openClient(url, (client) => client.workflows.send(payout, 'waiting', 'approved', {}))
  return url
}

async function copyByTemplate(url: string): Promise<string> {
  const copy = await freshPostgresUrl()
  const [source, target] = [url, copy].map((each) => new URL(each).pathname.slice(1))
  const admin = await freshPostgresUrl()
  await queryOnce(
    admin,
    `select pg_terminate_backend(pid, 60000) from pg_stat_activity where datname = '${source}'`,
  )
  await queryOnce(admin, `drop database ${target} with (force)`)
  await queryOnce(admin, `create database ${target} template ${source}`)
  return copy
}

async function copyByDump(url: string): Promise<string> {
  const copy = await freshPostgresUrl()
  await queryOnce(copy, await dumpDatabase(url))
  return copy
}

function restored(url: string, ...flags: readonly string[]): ReturnType<typeof runCli> {
  return runCli(['restored', 'test/support/copied', ...flags], { DATABASE_URL: url })
}

test('copied-work-never-starts: a copy runs only new work, and says how to release the rest', async () => {
  const copy = await copyByTemplate(await leaveWork())
  await openClient(copy, (client) => client.jobs.enqueue(wire, 'before the worker'))
  await using worker = await start(copy)

  await worker.emit(orders.placed, 'b1')
  await worker.jobs.schedule(wire, 'monthly', { cron: '0 0 1 1 *', input: 'scheduled' })
  const { remaining } = await worker.settle()

  assert.deepEqual(effects.toSorted(), ['invoice b1', 'wire before the worker'])
  assert.equal(remaining, 'waiting')
  const [error, ...others] = worker.errors
  assert.ok(isHoldfastError(error, 'HF_DB_RESTORED'))
  assert.match(error.fix, /restored --release --yes.*restored --discard --yes/)
  assert.deepEqual(others, [])
  assert.equal((await worker.workflows.get(payout, 'waiting'))?.input, 'waiting')
  const repaired = await restored(copy, '--yes')
  assert.match(repaired.out, /Held: 3 jobs, 1 run, 2 schedules, 3 events/)
  assert.equal(repaired.code, 1)
  assert.match(worker.lines.join(), /holdfast restored --release/)
  assert.doesNotMatch((await restored(copy)).out, /Add --yes to repair/)
  assert.match((await restored(copy, '--discard')).out, /Add --yes to discard/)
})

test('holding-loses-nothing: the copy of a copy runs everything once it is released, and events in order', async () => {
  const first = await copyByDump(await leaveWork())
  await restored(first, '--yes')
  const second = await copyByDump(first)
  await openClient(second, (client) => client.emit(orders.placed, 'a3'))

  assert.equal((await restored(second, '--release', '--yes')).code, 0)
  await using worker = await start(second)
  await eventually(() => effects.length > COPIED.length, 'the work has run')
  await worker.settle()

  assert.deepEqual(effects.toSorted(), [...COPIED, 'invoice a3'].toSorted())
  assert.deepEqual(
    effects.filter((each) => each.startsWith('invoice a')),
    ['invoice a1', 'invoice a2', 'invoice a3'],
  )
  assert.deepEqual(await queryOnce(second, `select action, count from hf.audit where count > 0`), [
    { action: 'release copied work, repair', count: 9 },
  ])
})

test('discarding ends the copied work, and keeps what was added to the copy', async () => {
  const copy = await copyByTemplate(await leaveWork())
  await openClient(copy, async (client) => {
    await client.jobs.enqueue(wire, 'new')
    await client.emit(orders.placed, 'a3')
  })

  // The script that makes a copy has no declarations.
  const discarded = await runCli(['restored', 'docs', '--discard', '--yes'], { DATABASE_URL: copy })
  assert.equal(discarded.code, 0, discarded.errors)
  assert.match(discarded.out, /Discarded: 3 jobs, 1 run, 2 schedules, \d events/)
  await using worker = await start(copy)

  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  assert.deepEqual(effects.toSorted(), ['invoice a3', 'wire new'])
  assert.deepEqual(worker.errors, [])
})

test('a new job with the unique key of a held one is not discarded with it', async () => {
  const url = await createDatabase()
  const uniqueKeys = ['ready', 'started']
  const enqueueBoth = (target: string, origin: string) =>
    openClient(target, async ({ jobs }) => {
      for (const uniqueKey of uniqueKeys)
        await jobs.enqueue(reindex, `${origin} ${uniqueKey}`, { uniqueKey })
    })
  await enqueueBoth(url, 'old')
  await queryOnce(url, `update hf.job set started_at = now() where input::text = '"old started"'`)
  const copy = await copyByTemplate(url)
  await restored(copy, '--hold', '--yes')

  await enqueueBoth(copy, 'new')
  await using worker = await start(copy)
  await eventually(() => effects.length > 0, 'the job that nothing blocks has run')
  assert.deepEqual(effects, ['reindex new ready'])
  await restored(copy, '--discard', '--yes')

  await eventually(() => effects.length > 1, 'the other job has run')
  await worker.settle()
  assert.deepEqual(effects, ['reindex new ready', 'reindex new started'])
})

const enqueueSync = (url: string, input: string) =>
  openClient(url, ({ jobs }) => jobs.enqueue(sync, input, { uniqueKey: 'document' }))

test('a job that replaces a held one does not get the idempotency key that the origin uses', async () => {
  const url = await createDatabase()
  const { id: keyAtOrigin } = await enqueueSync(url, 'first')
  const copy = await copyByTemplate(url)
  await restored(copy, '--hold', '--yes')

  await enqueueSync(copy, 'second')
  await enqueueSync(copy, 'third')
  await using _ = await start(copy)
  await eventually(() => effects.length > 0, 'the job has run')

  const [input, key] = effects[0]?.split(' ') ?? []
  assert.equal(input, 'third')
  assert.notEqual(key, keyAtOrigin)
})

test('a copy starts nothing before its check, also for a worker that was already running', async (t) => {
  const url = await leaveWork()
  const copy = await copyByDump(url)
  const claim = `select items from hf.job_claim('a', 1000, 1, false, '[{"line": "wire", "name": "wire",
    "version": 1, "from_ms": 0, "slots": 1, "free": 1}]', null) where items is not null`

  const session = new pg.Client({ connectionString: url })
  t.after(() => session.end())
  await session.connect()
  await session.query('begin')
  assert.equal((await session.query(claim)).rowCount, 1)
  await session.query('rollback')

  assert.deepEqual(await queryOnce(copy, claim), [])
  // A data-only restore keeps the session, and the plans that it has made.
  await queryOnce(
    url,
    `truncate hf.restore; insert into hf.restore (identity, server_started_at) values ('other', now())`,
  )
  assert.equal((await session.query(claim)).rowCount, 0)
})

test('a hosted branch is a copy, and a new server on the same branch is not', async () => {
  const url = await createDatabase()
  const runOnBranch = async (branch: string): Promise<void> => {
    await openClient(url, (client) => client.jobs.enqueue(wire, branch))
    await queryOnce(
      url,
      `alter database ${new URL(url).pathname.slice(1)} set neon.branch_id = '${branch}';
       update hf.restore set server_started_at = 'epoch'`,
    )
    await using worker = await start(url)
    await worker.settle()
  }

  for (const branch of ['main', 'main', 'preview']) await runOnBranch(branch)

  assert.deepEqual(effects, ['wire main', 'wire main'])
})

test('discarding spares a database that is no copy, unless an operator has held its work', async () => {
  const url = await createDatabase()
  await openClient(url, (client) => client.jobs.enqueue(wire, 'own'))
  const statuses = () => queryOnce(url, 'select status from hf.job')

  const { code, out } = await restored(url, '--discard', '--yes')
  assert.equal(code, 1)
  assert.match(out, /is not held, and will run.*--hold/)
  assert.deepEqual(await statuses(), [{ status: 'ready' }])
  assert.match((await restored(url, '--hold', '--discard', '--yes')).errors, /exclude each other/)
  await restored(url, '--hold', '--yes')
  await restored(url, '--discard', '--yes')
  assert.deepEqual(await statuses(), [{ status: 'canceled' }])
})
