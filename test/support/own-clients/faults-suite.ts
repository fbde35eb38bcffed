/** Injects each fault into every kind of transaction of every client, and counts the writes. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { connect, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { eventually } from '../eventually.ts'
import { NODE_FLAGS } from '../node-options.ts'
import { markCommit, startCommitProxy } from './commit-proxy.ts'
import { ORDERS, type OwnClient } from './own-client.ts'
import { type Case, declareWork, type Script } from './work.ts'

const COUNT = `
  select (select count(*)::int from orders where id = $1) as orders,
    (select count(*)::int from hf.job where name = 'receipt' and input #>> '{}' = $1) as jobs`

/** Makes a slot of a schedule due now. */
const ENQUEUE_SLOT = `
  select pg_notify('hf.jobs', $1), hf.enqueue_jobs($1, '', 1, '{}', null, 86400000, '',
    json_build_array(json_build_object('id', gen_random_uuid(), 'key', '', 'priority', 0, 'position', 0)), null)`

/** Saves the wait for the leases. On a slow machine, a stopped transaction can also time out before the kill. */
const RESUME = `
  with renewals as (delete from hf.job_renewal)
  update hf.job
  set wake_at = now(), status = case when status = 'parked' then 'ready' else status end
  where expires_at is null
    and name <> 'receipt'`

/** Such a timeout is a failure. The kill itself is counted only later, when another worker finds the lease. */
const FORGET_TIMEOUTS = 'update hf.job set failures = 0 where failures > 0'

const UNFINISHED = `select name, status, error from hf.job where expires_at is null and name <> 'receipt'`

const rowNameOf = ({ name, kind, workflow }: Case): string =>
  kind === 'schedule' ? `@${name}` : (workflow?.job.name ?? name)

/** `module` exports `CLIENTS`, and `url` leads to an empty database. */
export async function testFaults(module: URL, url: string): Promise<void> {
  const clients: readonly OwnClient[] = (await import(module.href)).CLIENTS
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const pool = new Pool({ connectionString: url, max: 4 })
  await pool.query(ORDERS)
  const proxy = await startCommitProxy(url)
  const script: Script = { round: '', afterWrite: () => undefined }
  const { cases, lists, close } = await declareWork(clients, proxy.url, script)
  const holdfast = connect({ environment })
  const outside = AsyncLocalStorage.snapshot()
  const ids = new Map<Case, string>()
  let worker: ReturnType<typeof startWorker> | undefined

  async function start(round: string, chosen: readonly Case[]): Promise<void> {
    script.round = round
    for (const each of chosen) {
      if (each.job) ids.set(each, (await holdfast.jobs.enqueue(each.job, round)).id)
      else if (each.workflow) await holdfast.workflows.start(each.workflow, round)
      else await pool.query(ENQUEUE_SLOT, [rowNameOf(each)])
    }
  }

  async function assertWrites(expected: number, chosen: readonly Case[] = cases): Promise<void> {
    const wrong = []
    for (const { client, kind, name } of chosen) {
      const [counts] = (await pool.query(COUNT, [`${name} ${script.round}`])).rows
      if (counts.orders !== expected || counts.jobs !== expected)
        wrong.push({ client, kind, ...counts })
    }
    assert.deepEqual(wrong, [])
  }

  async function finish(): Promise<void> {
    await (worker ??= startWorker({ ...lists, environment, lease: '5m', concurrency: 200 }))
    const unfinished = await eventually(async () => {
      const { rows } = await pool.query(UNFINISHED)
      return rows.every(({ status }) => status === 'parked') && rows
    }, 'all work has ended')
    assert.deepEqual(unfinished, [])
  }

  /** Runs the cases with a fault in the first attempt of each transaction. */
  async function run(round: string, fault: Script['afterWrite'], chosen = cases): Promise<void> {
    const hit = new Set<Case>()
    script.afterWrite = (each, tx) => !hit.has(each) && hit.add(each) && fault(each, tx)
    await finish()
    await start(round, chosen)
    await finish()
    assert.equal(hit.size, chosen.length)
  }

  /** Runs a worker in another process until `isReady` accepts its output. */
  async function killWhen(stop: string, isReady: (output: string) => boolean) {
    const program = fileURLToPath(new URL('killed-worker.ts', import.meta.url))
    const child = spawn(process.execPath, [...NODE_FLAGS, program, module.href, proxy.url, stop], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const exited = once(child, 'exit')
    let output = ''
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
    try {
      await eventually(() => isReady(output), `every transaction has stopped ${stop} its commit`)
    } finally {
      child.kill('SIGKILL')
      await exited
    }
    await pool.query(RESUME)
    await pool.query(FORGET_TIMEOUTS)
  }

  describe(`${clients.length} clients with each kind of transaction`, () => {
    after(async () => {
      await (await worker)?.drain()
      await Promise.all([holdfast.close(), close(), pool.end()])
      proxy[Symbol.dispose]()
    })

    test('kill -9 leaves no write before the commit, and exactly one after it', async () => {
      await start('killed', cases)
      await killWhen('before', (output) =>
        cases.every(({ name }) => output.includes(`written ${name}\n`)),
      )
      await assertWrites(0)
      await killWhen('after', () => proxy.taken === cases.length)
      await assertWrites(1)
      await finish()
      await assertWrites(1)
    })

    test('a stolen lease leaves exactly one write', async () => {
      const steal = `update hf.job set owner = 'thief', wake_at = now() where name = $1 and status = 'running'`
      const stolen: unknown[] = []

      await run('stolen', async (each) => {
        stolen.push((await outside(() => pool.query(steal, [rowNameOf(each)]))).rowCount)
      })

      assert.deepEqual(new Set(stolen), new Set([1]))
      await assertWrites(1)
    })

    test('a lost response to the commit leaves exactly one write', async () => {
      proxy.taken = 0

      await run('lost', ({ own }, tx) => own.run(tx, markCommit('lose')))

      assert.equal(proxy.taken, cases.length)
      await assertWrites(1)
    })

    test('a cancellation during the transaction leaves no write', async () => {
      const chosen = cases.filter(({ kind }) => ['complete', 'transaction', 'step'].includes(kind))
      const cancel = async (each: Case): Promise<void> => {
        await eventually(() => each.job === undefined || ids.has(each), 'the ID is known')
        if (each.job) await holdfast.jobs.cancel(each.job, ids.get(each) ?? '')
        if (each.workflow) await holdfast.workflows.cancel(each.workflow, 'canceled')
      }
      ids.clear()

      await run('canceled', (each) => outside(() => cancel(each)), chosen)

      await assertWrites(0, chosen)
    })

    test('a deadlock repeats the transaction, and counts as no failure', async () => {
      await run('deadlock', ({ own }, tx) =>
        own.run(tx, 'do $$ begin raise deadlock_detected; end $$'),
      )

      await assertWrites(1)
      const failed = `select name, input from hf.job where failures > 0 and name not like 'onFailed%'`
      assert.deepEqual((await pool.query(failed)).rows, [])
    })
  })
}
