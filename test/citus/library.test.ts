/** `startWorker`, `connect` and the `holdfast` command detect Citus, also when the application's own client commits. */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, describe, test } from 'node:test'
import {
  connect,
  type Holdfast,
  job,
  startWorker,
  type TransactionFunction,
  type WorkerOptions,
  workflow,
} from 'holdfast'
import { Pool, type PoolClient } from 'pg'
import { z } from 'zod'
import { type Fault, startCitus } from '../support/citus-cluster.ts'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { type App, send, serveExpress } from '../support/idempotent-routes.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { connectSystem, contract, serve, service, sql, system } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { writeMigrations } from '../support/citus-services.ts'

// Only Holdfast finishes a commit that a worker has missed. `doctor` objects if the recovery is off.
const citus = await startCitus({ settings: "fsync = off\ncitus.recover_2pc_interval = '1d'" })
const { url } = citus.coordinator
let resources = new AsyncDisposableStack()

const CREATE_TABLE = 'create table public.payment (tenant text, id text)'
const DISTRIBUTE = "select create_distributed_table('payment', 'tenant')"
await citus.query(CREATE_TABLE)
await citus.query(DISTRIBUTE)

after(async () => {
  await resources.disposeAsync()
  await citus[Symbol.asyncDispose]()
})

// These also match a commit in one phase.
const DECISION = /PREPARE TRANSACTION|COMMIT\0/
const COMMIT = /COMMIT(\0| PREPARED)/

type Queryable = Pick<PoolClient, 'query'>

const INSERT = "insert into payment values ('acme', $1)"

const insert = (tx: Queryable, id: string) => tx.query(INSERT, [id])

async function count(tx: Queryable, id: string): Promise<number> {
  return (await tx.query("select from payment where tenant = 'acme' and id = $1", [id])).rows.length
}

function openPool(connectionString = url, options = ''): Pool {
  const pool = new Pool({ connectionString, options }).on('error', () => {})
  resources.defer(() => pool.end())
  return pool
}

function openClient(pool: Pool): Holdfast {
  return resources.adopt(connect({ pool }), (client) => client.close())
}

async function start(options: WorkerOptions) {
  const started = await startWorker({ environment: { HOLDFAST_LOG_OUTPUT: 'none' }, ...options })
  return resources.adopt(started, (worker) => worker.drain())
}

/** Serves a route that inserts the payment `id`. */
async function serveRoute(holdfast: Holdfast, db: Pool, id: string): Promise<App> {
  const app = await serveExpress((res, caller) =>
    holdfast.respondOnce(res, { db, caller }, async ({ tx }) => {
      await insert(tx, id)
      return { status: 201 }
    }),
  )
  return resources.use(app)
}

/** Loses a message of the commit that follows the next insert. */
async function disturbNextInsert(loses: Fault['loses']): Promise<void> {
  await citus.observe(/INSERT INTO public\.payment/)
  await citus.inject({ at: COMMIT, loses })
}

/** Keeps the workers from finishing any commit, until the result is called or the test ends. */
function withholdCommits(onWithheld?: () => void): () => void {
  const release = citus.block(/COMMIT PREPARED/, onWithheld)
  resources.defer(release)
  return release
}

/** Withholds a commit until one of Holdfast's waits has given up on it. Each wait sends the message once more. */
function withholdCommitsForLong(): void {
  let withheld = 0
  const release = withholdCommits(() => (withheld += 1) === 3 && release())
}

async function transact<T>(pool: Pool, work: (tx: PoolClient) => Promise<T>): Promise<T> {
  const tx = await pool.connect()
  try {
    await tx.query('begin')
    return await work(tx)
  } finally {
    await tx.query('commit').finally(() => tx.release())
  }
}

/** Inserts the payment that its input names. */
const declarePay = (db: Pool) =>
  job({
    name: 'pay',
    db,
    input: z.string(),
    run: ({ input, complete }) => complete(async ({ tx }) => void (await insert(tx, input))),
  })

const lock = (tx: Queryable) =>
  tx.query("select from payment where tenant = 'acme' and id = 'lock' for update")

/** A service that is not declared as distributed does not start while it can write such a table. */
async function dropDistributedTable(): Promise<void> {
  await citus.query('drop table payment')
  resources.defer(async () => {
    await citus.query(CREATE_TABLE)
    await citus.query(DISTRIBUTE)
  })
}

const inPublic = (...files: string[]) =>
  sql({ schemaName: 'public', migrations: writeMigrations(...files) })

async function startAndStop(database: ReturnType<typeof sql>): Promise<void> {
  const bank = service(contract('bank', {}), database, { handlers: {} })
  const environment = { DATABASE_URL: url, PORT: '0', HOLDFAST_LOG_OUTPUT: 'none' }
  const running = await serve(system('shop', { services: [bank] }), { environment })
  await running.drain()
}

const JOBS_FILE = `
  import { job } from '${import.meta.resolve('holdfast')}'
  export const flaky = job({ name: 'flaky', run() {} })`

describe('the library on Citus', () => {
  beforeEach(async () => {
    await resources.disposeAsync()
    resources = new AsyncDisposableStack()
    await citus.query('select recover_prepared_transactions()')
    await citus.query('drop schema if exists hf cascade')
  })

  test('an ordered batch writes once, although a worker misses its commit and one job fails at first', async () => {
    const pool = openPool()
    const ids = ['batch-1', 'batch-2', 'batch-3', 'batch-4']
    const payAll = job({
      name: 'payAll',
      db: pool,
      input: z.string(),
      key: () => 'all',
      ordered: true,
      retry: ['0s'],
      batch: {
        run: ({ items, complete }) =>
          complete(async ({ tx }) => {
            for (const { input, attempt } of items) {
              if (input === 'batch-3' && attempt === 1) throw new Error('Not yet.')
              const previous = ids[ids.indexOf(input) - 1]
              if (previous !== undefined) assert.equal(await count(tx, previous), 1)
              await insert(tx, input)
            }
          }),
      },
    })
    const worker = await start({ pool, jobs: [payAll] })
    withholdCommitsForLong()

    await worker.jobs.enqueueMany(
      payAll,
      ids.map((input) => ({ input })),
    )

    await eventually(async () => (await worker.jobs.overview(payAll)).counts.completed.count === 4)
    for (const id of ids) assert.equal(await count(pool, id), 1)
  })

  test('encrypted work commits with a distributed table, and SQL without a key is refused', async () => {
    const pool = openPool()
    const pay = declarePay(pool)
    const flow = workflow({
      name: 'flow',
      db: pool,
      input: z.string(),
      id: () => 'run',
      async run(w, id) {
        await w.child('pay', pay, id)
        return w.transaction('read', async ({ tx }) => `${id} ${await count(tx, id)}`)
      },
    })
    const encryptionKeys = 'a'.repeat(64)
    const worker = await start({ pool, jobs: [pay], workflows: [flow], encryptionKeys })
    const app = await serveRoute(worker, pool, 'encrypted route')
    const fault = disturbNextInsert('response')

    await transact(pool, (tx) => worker.in(tx).workflows.start(flow, 'xyzzy'))
    await fault

    assert.equal((await worker.workflows.wait(flow, 'run'))?.result, 'xyzzy 1')
    for (let times = 0; times < 2; times += 1)
      assert.equal((await send(app, { key: 'encrypted' })).status, 201)
    assert.equal(await count(pool, 'encrypted route'), 1)
    const { rows } = await pool.query('select job::text from hf.job as job')
    assert.doesNotMatch(JSON.stringify(rows), /xyzzy/)
    await assert.rejects(pool.query(`select hf.enqueue('pay', '"plain"', 1)`), /is encrypted/)
  })

  test("a job's next transaction sees a write whose commit a worker has missed", async () => {
    const pool = openPool()
    const ensure = job({
      name: 'ensure',
      db: pool,
      async run({ transaction }) {
        for (let times = 0; times < 2; times += 1)
          await transaction(async ({ tx }) => {
            if ((await count(tx, 'next')) === 0) await insert(tx, 'next')
          })
      },
    })
    const worker = await start({ pool, jobs: [ensure] })
    withholdCommitsForLong()

    const { id } = await worker.jobs.enqueue(ensure, undefined)

    await eventually(async () => (await worker.jobs.get(ensure, id))?.status === 'completed')
    assert.equal((await worker.jobs.overview(ensure)).counts.completed.count, 1)
    assert.equal(await count(pool, 'next'), 1)
  })

  test('a job does not start before the rows that committed with it are visible', async () => {
    const pool = openPool()
    const seen = Promise.withResolvers<number>()
    const look = job({ name: 'look', run: async () => seen.resolve(await count(pool, 'start')) })
    const worker = await start({ pool, jobs: [look] })
    withholdCommitsForLong()

    await transact(pool, async (tx) => {
      await insert(tx, 'start')
      await worker.in(tx).jobs.enqueue(look, undefined)
    })

    assert.equal(await seen.promise, 1)
  })

  test('a connection that is lost at PREPARE does not use up an attempt', async () => {
    const pool = openPool()
    const pay = declarePay(pool)
    const worker = await start({ pool, jobs: [pay] })
    const fault = citus.inject({ at: DECISION, loses: 'request' })

    const { id } = await worker.jobs.enqueue(pay, 'prepare')

    await fault
    assert.partialDeepStrictEqual(await worker.jobs.wait(pay, id), {
      status: 'completed',
      failures: 0,
    })
    assert.equal(await count(pool, 'prepare'), 1)
  })

  test('a lock on a worker does not use up an attempt', async () => {
    const pool = openPool()
    let tries = 0
    const touch = job({
      name: 'touch',
      db: pool,
      run: ({ complete }) =>
        complete(async ({ tx }) => {
          tries += 1
          await lock(tx)
        }),
    })
    const worker = await start({ pool, jobs: [touch] })
    await insert(pool, 'lock')

    const { id } = await transact(pool, async (tx) => {
      await lock(tx)
      const enqueued = await worker.jobs.enqueue(touch, undefined)
      const hasFailed = async () => (await worker.jobs.get(touch, enqueued.id))?.failures === 1
      await eventually(async () => tries > 1 || (await hasFailed()))
      return enqueued
    })

    assert.partialDeepStrictEqual(await worker.jobs.wait(touch, id), {
      status: 'completed',
      failures: 0,
    })
  })

  test('no client reports completion before the rows are visible', async () => {
    const pool = openPool()
    const pay = declarePay(pool)
    const settle = workflow({
      name: 'settle',
      db: pool,
      input: z.string(),
      id: (id) => id,
      run: (w, id) => w.transaction('pay', async ({ tx }) => void (await insert(tx, id))),
    })
    const worker = await start({ pool, jobs: [pay], workflows: [settle] })
    const client = openClient(pool)
    await worker.workflows.start(settle, 'run')
    await worker.workflows.wait(settle, 'run')
    const release = withholdCommits()
    const { id } = await client.jobs.enqueue(pay, 'report')
    const completed = "select from hf.job where name = 'pay' and status = 'completed'"
    await eventually(async () => (await citus.query(completed)).length > 0)
    const reads = [worker, client].flatMap((each) => [
      each.jobs.get(pay, id),
      each.jobs.wait(pay, id),
      each.workflows.wait(settle, 'run'),
      transact(pool, (tx) => each.in(tx).jobs.get(pay, id)),
    ])

    await Promise.all(reads.map((read) => assert.rejects(read, { code: 'HF_DB_UNREACHABLE' })))
    await worker.drain()
    release()

    assert.equal(await count(pool, 'report'), 0)
    assert.equal((await client.jobs.wait(pay, id))?.status, 'completed')
    assert.equal(await count(pool, 'report'), 1)
  })

  for (const key of ['key', undefined])
    test(`respondOnce ${key ? 'with' : 'without'} a key writes once, although no worker has started`, async () => {
      const pool = openPool()
      const id = `route ${key}`
      const app = await serveRoute(openClient(pool), pool, id)
      const sent = key === undefined ? {} : { key }
      const fault = disturbNextInsert('response')

      await eventually(async () => (await send(app, sent)).status === 201)

      await fault
      assert.equal(await count(pool, id), 1)
    })

  test('respondOnce waits for its rows, but still responds if their worker cannot commit', async () => {
    const pool = openPool()
    const app = await serveRoute(openClient(pool), pool, 'visible')
    const fault = disturbNextInsert('request')

    assert.equal((await send(app, { key: 'first' })).status, 201)
    await fault
    assert.equal(await count(pool, 'visible'), 1)

    const release = withholdCommits()
    assert.equal((await send(app, { key: 'second' })).status, 201)
    assert.equal((await send(app, { key: 'second' })).status, 500)
    release()
    assert.equal(await count(pool, 'visible'), 1)
    assert.equal((await send(app, { key: 'second' })).isReplayed, true)
    assert.equal(await count(pool, 'visible'), 2)
  })

  test('runOnce writes once, although no worker has started', async () => {
    const pool = openPool()
    const client = openClient(pool)
    const fault = disturbNextInsert('response')

    await eventually(() =>
      transact(pool, (tx) =>
        client.in(tx).runOnce('key', async () => (await insert(tx, 'once')).rowCount),
      ),
    )

    await fault
    assert.equal(await count(pool, 'once'), 1)
  })

  test('the first transaction can write a distributed table before it enqueues', async () => {
    const pool = openPool()
    const pay = declarePay(pool)

    const { id } = await transact(pool, async (tx) => {
      await insert(tx, 'first')
      return openClient(pool).in(tx).jobs.enqueue(pay, 'second')
    })

    const worker = await start({ pool, jobs: [pay] })
    assert.equal((await worker.jobs.wait(pay, id))?.status, 'completed')
    assert.equal(await count(pool, 'first'), 1)
  })

  test('a serializable client is refused for `db` and for respondOnce', async () => {
    const pool = openPool()
    const strict = openPool(url, '-c default_transaction_isolation=serializable')
    const app = await serveRoute(openClient(pool), strict, 'strict')

    await assert.rejects(start({ pool, jobs: [declarePay(strict)] }), {
      code: 'HF_CONFIG_INVALID',
      message: /serializable/,
    })
    assert.match((await send(app, { key: 'key' })).text, /HF_CONFIG_INVALID/)
    assert.equal(await count(pool, 'strict'), 0)
  })

  test('a function as `db` is refused unless its settings reach the workers', async () => {
    const pool = openPool()
    const declare = (first: string) => {
      const db: TransactionFunction<PoolClient> = (work) =>
        transact(pool, (tx) => tx.query(first).then(() => work(tx, pool)))
      return { pool, jobs: [job({ name: 'pay', db, run() {} })] }
    }

    await assert.rejects(
      start(declare("set local app.tenant = 'acme'")),
      /does not reach the workers/,
    )
    await start(declare("set local citus.propagate_set_commands = 'local'"))
  })

  for (const [kind, database] of Object.entries({
    plain: sql({}),
    distributed: distributed(sql({})),
  }))
    test(`a client reads the jobs of a ${kind} service that has its own schema`, async () => {
      const ship = job({ name: `ship-${kind}`, run() {} })
      const shop = system('shop', {
        services: [
          service(contract(`${kind}Orders`, {}), database, { handlers: {}, jobs: [ship] }),
        ],
      })
      const environment = { DATABASE_URL: url, PORT: '0', HOLDFAST_LOG_OUTPUT: 'none' }
      await dropDistributedTable()
      resources.defer(
        async () =>
          void (await citus.query(`drop schema hf_${kind}_orders, ${kind}_orders cascade`)),
      )
      resources.adopt(await serve(shop, { environment }), (running) => running.drain())
      const pool = openPool()
      const client = resources.adopt(connectSystem(shop, { pool }), (each) => each.close())

      const { id } = await client.jobs.enqueue(ship)

      assert.equal((await client.jobs.wait(ship, id))?.status, 'completed')
      assert.equal(
        (await transact(pool, (tx) => client.in(tx).jobs.get(ship, id)))?.status,
        'completed',
      )
    })

  test('a service must be declared before it distributes a table, although a client has used its tables', async () => {
    const files = [
      'create table refund (tenant text)',
      "select create_distributed_table('refund', 'tenant')",
    ]
    await openClient(openPool()).jobs.enqueue(job({ name: 'mail' }))
    await dropDistributedTable()
    await startAndStop(inPublic(...files.slice(0, 1)))

    await assert.rejects(startAndStop(distributed(inPublic(...files))), /both declares/)
    await startAndStop(distributed(inPublic(...files.slice(0, 1))))
    await startAndStop(distributed(inPublic(...files)))
    await citus.query('drop table refund')
  })

  for (const hasFile of [true, false])
    test(`migrate, doctor and the job commands work ${hasFile ? 'with' : 'without'} a jobs.ts`, async () => {
      const folder = await mkdtemp(join(tmpdir(), 'holdfast-citus-'))
      resources.defer(() => rm(folder, { recursive: true }))
      if (hasFile) await writeFile(join(folder, 'jobs.ts'), JOBS_FILE)
      const run = async (...args: string[]): Promise<string> => {
        const { code, out, errors } = await runCli(args, { DATABASE_URL: url }, folder)
        assert.equal(code, 0, out + errors)
        return out
      }
      let isBroken = true
      const flaky = job({
        name: 'flaky',
        run: ({ fail }) => (isBroken ? fail('broken') : undefined),
      })

      await run('migrate')
      assert.equal(
        (
          await citus.query(
            "select from pg_dist_partition where logicalrelid = 'hf.two_phase'::regclass",
          )
        ).length,
        1,
      )
      assert.match(await run('doctor'), /fit for two-phase commit/)

      const worker = await start({ pool: openPool(), jobs: [flaky] })
      const { id } = await worker.jobs.enqueue(flaky, undefined)
      await worker.jobs.wait(flaky, id)
      isBroken = false
      assert.ok((await run('jobs', 'list')).includes(id))
      await run('jobs', 'retry', 'flaky', id)
      assert.equal((await worker.jobs.wait(flaky, id))?.status, 'completed')
    })

  for (const name of ['migrated', 'unmigrated'])
    test(`waiting jobs continue after Citus is added, and a process from before that refuses to write (${name})`, async () => {
      const [coordinator = '', node = ''] = [citus.coordinator, ...citus.workers].map((each) =>
        each.url.replace(/postgres$/, name),
      )
      for (const each of [url, citus.workers[0]?.url ?? ''])
        await queryOnce(each, `create database ${name}`)
      const pool = openPool(coordinator)
      await pool.query(CREATE_TABLE)
      const pay = declarePay(pool)
      const payThroughTx = job({
        name: 'pay-through-tx',
        input: z.string(),
        run: ({ input, complete }) =>
          complete(async ({ tx }) => void (await tx.query(INSERT, [input]))),
      })
      const old = await start({ pool, jobs: [pay, payThroughTx] })
      const attempt = (declared: typeof pay, id: string) =>
        eventually(async () => {
          const { status, error } = (await old.jobs.get(declared, id)) ?? assert.fail()
          return error === undefined ? status === 'completed' && status : error
        })
      const runThroughTx = async (id: string) =>
        attempt(payThroughTx, (await old.jobs.enqueue(payThroughTx, id)).id)
      const client = openClient(pool)
      const app = await serveRoute(client, pool, 'route')
      const waiting = await client.jobs.enqueue(pay, 'waiting', { delay: '1d' })

      for (const each of [coordinator, node]) await queryOnce(each, 'create extension citus')
      await pool.query(`select citus_set_coordinator_host('127.0.0.1', ${citus.coordinator.port})`)
      await pool.query(`select citus_add_node('127.0.0.1', ${citus.workers[0]?.port})`)
      // The extension alone does no harm.
      assert.equal((await send(app, { key: 'before' })).status, 201)
      if (name === 'migrated')
        assert.equal((await runCli(['migrate'], { DATABASE_URL: coordinator })).code, 0)
      assert.equal(await runThroughTx('local'), 'completed')
      await pool.query(DISTRIBUTE)

      assert.match(await runThroughTx('distributed'), /would commit separately/)
      assert.equal(await count(pool, 'distributed'), 0)
      assert.match((await send(app, { key: 'after' })).text, /HF_DB_UNREACHABLE/)
      assert.equal(await count(pool, 'route'), 1)
      await client.jobs.runNow(pay, waiting.id)
      assert.match(await attempt(pay, waiting.id), /before Citus was installed/)
      await old.drain({ timeout: '1ms' })

      const fault = disturbNextInsert('response')
      const worker = await start({ pool, jobs: [pay] })
      await fault
      assert.partialDeepStrictEqual(await worker.jobs.wait(pay, waiting.id), {
        status: 'completed',
        failures: 0,
      })
      assert.equal(await count(pool, 'waiting'), 1)
    })
})
