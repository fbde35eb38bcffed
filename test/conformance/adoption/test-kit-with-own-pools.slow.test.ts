/**
 * In the test kit, a job can use the application's own pool, and nothing reaches the real server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { after, beforeEach, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  connect as connectHoldfast,
  event,
  type HoldfastTransaction,
  job,
  subscribe,
  workflow,
} from 'holdfast'
import { contract } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import postgres from 'postgres'
import postgres4 from 'postgres-4'
import { z } from 'zod'
import { send, serveExpress } from '../../support/idempotent-routes.ts'

let realBytes = 0
const realServer = createServer((socket) =>
  socket.on('data', ({ length }) => (realBytes += length)),
)
await once(realServer.listen(0, '127.0.0.1'), 'listening')
const { port } = realServer.address() as AddressInfo
const url = `postgres://app:secret@127.0.0.1:${port}/production`
const earlier = connect(port, '127.0.0.1')
await once(earlier, 'connect')

const pool = new pg.Pool({ connectionString: url })
const unconfigured = new pg.Pool({ connectionString: undefined, ssl: true, max: 1 })
const sql = postgres(url, { ssl: 'require' })
// This version keeps the real timers, and without TLS it reads from its socket with `onread`.
const sql4 = postgres4(url)
const orm = new Kysely<{ notes: { body: string } }>({ dialect: new PostgresDialect({ pool }) })
const holdfast = connectHoldfast({ environment: {} })

const INSERT = { name: 'insert', text: 'insert into notes values ($1)' }
const note = job({
  name: 'note',
  input: z.string(),
  async run({ input }) {
    const client = await pool.connect()
    await client.query(INSERT, [input]).finally(() => client.release())
  },
})
const count = job({
  name: 'count',
  input: z.null(),
  async run() {
    const { rows } = await unconfigured.query('select count(*) from notes')
    await Promise.all([sql4`select 1`, sql4.begin((tx) => tx`select 2`)])
    await sql`insert into notes values (${`count ${rows[0].count}`})`
  },
})
let writes = 0
const endless = job({
  name: 'endless',
  input: z.null(),
  async run() {
    for (; ; writes += 1) await unconfigured.query(INSERT, ['endless'])
  },
})
const relay = job({
  name: 'relay',
  input: z.string(),
  run: async ({ input }) =>
    orm.transaction().execute(async (tx) => {
      await tx.insertInto('notes').values({ body: 'from the ORM' }).execute()
      await holdfast.in(tx).jobs.enqueue(note, input)
    }),
})
const withPool = job({
  name: 'withPool',
  db: pool,
  run: ({ complete }) => complete(async ({ tx }) => void (await tx.query(INSERT, ['pg']))),
})
const withOrm = job({
  name: 'withOrm',
  db: orm,
  run: ({ complete }) =>
    complete(
      async ({ tx }) => void (await tx.insertInto('notes').values({ body: 'Kysely' }).execute()),
    ),
})
const slow = job({ name: 'slow', input: z.null(), run: () => sleep(5_000) })
const remote = job({ name: 'note', input: z.string() })
const flow = workflow({ name: 'flow', input: z.string(), id: (id) => id, run: async () => {} })
const slowFlow = workflow({
  name: 'slowFlow',
  input: z.string(),
  id: (id) => id,
  run: (w) => w.step('wait', () => sleep(2_000)),
})

const { noted } = contract('notes', { noted: event({ payload: z.string() }) })
const record = subscribe(
  noted,
  async ({ event: body, tx }) => void (await tx.query(INSERT.text, [body])),
  { subscriber: 'record' },
)

const migrations = new URL('notes', import.meta.url)
const app = await startTestSystem({
  jobs: [note, count, endless, relay, withPool, withOrm, slow],
  workflows: [flow, slowFlow],
  subscriptions: [record],
  migrations,
})
after(async () => {
  await app.stop()
  await Promise.all([pool.end(), unconfigured.end(), sql.end(), sql4.end()])
  earlier.destroy()
  // Its address stays blocked in this process, so no later server may get the port.
  realServer.unref()
})

async function listNotes(): Promise<string[]> {
  const { rows } = await pool.query('select body from notes order by body')
  return rows.map(({ body }) => body)
}

describe("the application's own pools", () => {
  beforeEach(() => app.reset())

  for (const round of ['first', 'second'])
    test(`the test and its jobs share the pools and a fresh database in the ${round} test`, async () => {
      await pool.query(INSERT, ['from the test'])
      await app.jobs.enqueue(note, round)
      assert.deepEqual(await app.settle(), { remaining: 'none' })
      await app.jobs.enqueue(count, null)
      await app.settle()

      assert.deepEqual(await listNotes(), ['count 2', round, 'from the test'].toSorted())
      assert.equal((await sql`select from notes`).length, 3)
      assert.equal((await sql4`select from notes`).length, 3)
      assert.equal((await app.sql('worker')`select from notes`).length, 3)
    })

  test('a client from `connect` needs no database, in the test, in a job and in a transaction', async () => {
    await holdfast.jobs.enqueue(relay, 'relayed')
    await app.settle()
    const client = await pool.connect()
    for (const end of ['commit', 'rollback']) {
      await client.query('begin')
      await holdfast.in(client).jobs.enqueue(note, end)
      await client.query(end)
    }
    client.release()
    await app.settle()
    assert.deepEqual(await listNotes(), ['commit', 'from the ORM', 'relayed'])
  })

  test("jobs complete in the transactions of the application's pool and ORM", async () => {
    await holdfast.jobs.enqueue(withPool, undefined)
    await holdfast.jobs.enqueue(withOrm, undefined)
    assert.deepEqual(await app.settle(), { remaining: 'none' })
    assert.deepEqual(new Set(await listNotes()), new Set(['pg', 'Kysely']))
  })

  test("an event from the test's own transaction has the kit's time", async () => {
    await orm.transaction().execute(async (tx) => {
      await holdfast.in(tx).emit(noted, 'at once')
      await app.in(tx).emit(noted, 'later', { delay: '1h' })
    })

    await app.advance('59m')
    assert.deepEqual(await listNotes(), ['at once'])
    await app.advance('2m')
    assert.deepEqual(await listNotes(), ['at once', 'later'])
  })

  test('a connection keeps its settings across a reset', async () => {
    await unconfigured.query(`set application_name = 'shop'`)
    await app.reset()
    const { rows } = await unconfigured.query('show application_name')
    assert.deepEqual(rows, [{ application_name: 'shop' }])
  })

  test('a transaction of the test is isolated, on a connection that a job has used', async () => {
    await app.jobs.enqueue(note, 'committed')
    await app.settle()
    const client = await pool.connect()
    await app.advance('20s')
    await client.query('begin')
    await client.query(INSERT, ['rolled back'])
    assert.deepEqual(await listNotes(), ['committed'])
    await client.query('rollback')
    client.release()
  })

  test('a job that a reset has interrupted frees its connection, and writes nothing afterward', async () => {
    await app.jobs.enqueue(endless, null)
    assert.deepEqual(await app.settle({ timeout: '200ms' }), { remaining: 'due' })
    assert.ok(writes > 0)
    await app.reset()
    await app.advance('1s')
    assert.equal((await unconfigured.query('select from notes')).rowCount, 0)
  })

  test('settle says what remains, as that of a worker does', async () => {
    await app.jobs.enqueue(slow, null)
    await app.jobs.enqueue(note, 'later', { delay: '1h' })
    assert.deepEqual(await app.settle({ timeout: '1s' }), { remaining: 'due' })
    assert.deepEqual(await app.settle(), { remaining: 'waiting' })
  })

  test('settle waits for a running step that holds no connection', async () => {
    await app.workflows.start(slowFlow, 'a')
    assert.deepEqual(await app.settle(), { remaining: 'none' })
  })

  test('a job with an unknown outcome is waiting', async () => {
    await app.jobs.enqueue(note, 'unknown', { delay: '1h' })
    await pool.query(
      `update hf.job set status = 'parked', wake_at = null, error_code = 'HF_OUTCOME_UNKNOWN'`,
    )
    assert.deepEqual(await app.settle(), { remaining: 'waiting' })
  })

  test("settle does not wait for a paused tenant's jobs", async () => {
    await app.jobs.override(note, { pause: true }, { tenant: 'held' })
    for (const tenant of ['held', 'free']) await app.jobs.enqueue(note, tenant, { tenant })
    assert.deepEqual(await app.settle(), { remaining: 'waiting' })
    assert.deepEqual(await listNotes(), ['free'])

    await app.jobs.override(note, null, { tenant: 'held' })
    assert.deepEqual(await app.settle(), { remaining: 'none' })
  })

  const additions = {
    job: (tx: HoldfastTransaction, id: string) => tx.jobs.enqueue(note, id),
    'job without `run`': (tx: HoldfastTransaction, id: string) => tx.jobs.enqueue(remote, id),
    run: (tx: HoldfastTransaction, id: string) => tx.workflows.start(flow, id),
    'delayed run': (tx: HoldfastTransaction, id: string) =>
      tx.workflows.start(flow, id, { delay: '1ms' }),
  }
  for (const [name, add] of Object.entries(additions))
    test(`two requests can each have an open transaction that has added a ${name}`, async () => {
      const bothAdded = Promise.withResolvers<void>()
      let added = 0
      await using server = await serveExpress((res, caller) =>
        holdfast.respondOnce(res, { db: pool, caller }, async ({ tx }) => {
          await tx.query(INSERT, [`${caller} before`])
          await add(holdfast.in(tx), caller).finally(
            () => (added += 1) === 2 && bothAdded.resolve(),
          )
          await bothAdded.promise
          await tx.query(INSERT, [`${caller} after`])
          return { status: 200 }
        }),
      )

      const all = await Promise.all(['ada', 'bob'].map((user) => send(server, { user, key: 'k' })))

      assert.deepEqual(
        all.map(({ status }) => status),
        [200, 200],
      )
      await app.advance('1s')
      assert.deepEqual(await app.settle(), { remaining: 'none' })
      assert.equal((await listNotes()).length, name.startsWith('job') ? 6 : 4)
    })

  test('a route cannot commit by itself, even after its transaction was suspended', async () => {
    await using server = await serveExpress((res, caller) =>
      holdfast.respondOnce(res, { db: pool, caller }, async ({ tx }) => {
        await tx.query(INSERT, ['unfenced'])
        await sql`insert into notes values ('other')`
        await tx.query('commit')
        return { status: 200 }
      }),
    )

    assert.match((await send(server)).text, /HF_DB_OUTSIDE_TRANSACTION/)
    assert.deepEqual(await listNotes(), ['other'])
  })

  test('nothing reaches the real server: not on an earlier connection, and not after the kit has stopped', async () => {
    const failed = once(earlier, 'error')
    earlier.write(Buffer.from('Q\0\0\0\rselect 1\0', 'latin1'))
    assert.match(String(await failed), /blocked a connection to a real PostgreSQL server/)

    await listNotes()
    await app.stop()
    await assert.rejects(listNotes(), /not running/)
    await assert.rejects(new pg.Client(url).connect(), /not running/)
    await assert.rejects(holdfast.jobs.enqueue(note, 'late'), /not running/)
    assert.equal(realBytes, 0)
  })
})
