/** A transaction of `db` leaves nothing in the application's connection. Each pool has only one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sql } from 'kysely'
import { Client, Pool } from 'pg'
import { nodeClock } from '../../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { CLIENTS, clientNamed } from '../../support/own-clients/clients.ts'
import type { OpenClient } from '../../support/own-clients/own-client.ts'
import { transact } from '../../support/own-clients/transact.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import {
  DIRTYING_ROUTINES,
  RESOURCE_STATEMENTS,
  SESSION_STATE,
  SETTING_FUNCTIONS,
} from '../../support/session-state.ts'

const REFUSED = { code: 'HF_DB_OUTSIDE_TRANSACTION', fix: /set local/ }

/** What a pool's hook may do when it opens a connection. */
const ON_CONNECT = [
  "set app.tenant = 'nobody'",
  'set search_path = public, extensions',
  'create temp table own (id int)',
  'listen own',
]

const [plainUrl, routinesUrl] = [await freshPostgresUrl(), await freshPostgresUrl()]
await queryOnce(routinesUrl, DIRTYING_ROUTINES)
for (const url of [plainUrl, routinesUrl]) await queryOnce(url, 'create table seen (state text)')

async function assertRestored(own: OpenClient, url: string, texts: readonly string[]) {
  const record = () => own.run(undefined, `insert into public.seen select ${SESSION_STATE}`)
  const run = (all: readonly string[]) =>
    transact(own.db, async (tx) => {
      for (const text of all) await own.run(tx, text)
    })
  await record()
  await run(texts)
  await record()
  await assert.rejects(run([...texts, 'select 1 / 0']))
  await record()
  const [before, ...afterward] = await queryOnce(url, 'delete from seen returning state')
  assert.deepEqual(afterward, [before, before])
}

async function open(name: string, url: string): Promise<OpenClient & AsyncDisposable> {
  const own = await clientNamed(name).open(url, { poolSize: 1 })
  for (const text of ON_CONNECT) await own.run(undefined, text)
  return { ...own, [Symbol.asyncDispose]: async () => void (await own.close()) }
}

for (const { name } of CLIENTS) {
  test(`${name}: a setting for the session is refused, and other state ends with the transaction`, async () => {
    await using own = await open(name, plainUrl)

    for (const text of ['set role pg_monitor', "select set_config('app.tenant', 'acme', false)"])
      await assert.rejects(
        transact(own.db, async (tx) => own.run(tx, text)),
        (error: Error) => /beyond its transaction/.test(`${error.message} ${String(error.cause)}`),
      )
    await assertRestored(own, plainUrl, [...RESOURCE_STATEMENTS, 'truncate own'])
  })

  test(`${name}: \`reset role\` passes unless the session has a role to lose`, async () => {
    await using own = await open(name, plainUrl)
    const local = ["select set_config('app.tenant', 'acme', 't')", 'set local role pg_monitor']

    await assertRestored(own, plainUrl, [...local, 'reset role'])
    await own.run(undefined, 'set role pg_write_all_data')
    await assert.rejects(
      transact(own.db, async (tx) => own.run(tx, 'reset role')),
      (error: Error) =>
        /set local role to default/.test(
          Object(error.cause ?? Object(error).original ?? error).fix,
        ),
    )
    await transact(own.db, async (tx) => {
      for (const text of [...local, 'set local role to default']) await own.run(tx, text)
    })
  })

  test(`${name}: what a function or a trigger leaves is restored`, async () => {
    await using own = await open(name, routinesUrl)

    await assertRestored(own, routinesUrl, ['insert into audited values (1)'])
    await assertRestored(own, routinesUrl, ['select dirty()::text'])
  })
}

test('an ordinary transaction needs no cleanup', async (t) => {
  await using own = await open('pg', plainUrl)
  const query = t.mock.method(Client.prototype, 'query')

  await transact(own.db, async (tx) => own.run(tx, 'delete from seen'))

  const sent = JSON.stringify(query.mock.calls.map((call) => call.arguments[0]))
  assert.match(sent, /close hf_commit_guard/)
  assert.doesNotMatch(sent, /pg_cursors|pg_locks/)
})

test('a DO block cannot make a setting for the session, and its other state ends', async () => {
  await using own = await open('pg', plainUrl)

  for (const body of [
    "perform set_config('app.tenant', 'acme', false)",
    "execute format('set search_path to %I, public', 'acme')",
  ])
    await assert.rejects(
      transact(own.db, async (tx) => own.run(tx, `do $$ begin ${body}; end $$`)),
      REFUSED,
    )
  await assertRestored(own, plainUrl, [
    `do $$ begin
      set local search_path = acme;
      perform set_config('app.tenant', 'acme', true), pg_advisory_lock(7);
      create temp table scratch (id int);
      listen acme;
    end $$`,
  ])
})

for (const [kind, definition] of Object.entries(SETTING_FUNCTIONS))
  test(`the setting of ${kind} is restored`, async () => {
    const url = await freshPostgresUrl()
    await queryOnce(url, `create table seen (state text); ${definition}`)
    await using own = await open('pg', url)

    await assertRestored(own, url, ["select enter('acme')"])
  })

test('a lock on a table that a function reads does not delay a transaction', async (t) => {
  const url = await freshPostgresUrl()
  await using own = await open('pg', url)
  await own.run(undefined, 'create table archive (id int)')
  await own.run(
    undefined,
    'create function size() returns int8 return (select count(*) from archive)',
  )
  await own.run(undefined, "set lock_timeout = '1s'")
  const admin = new Client(url)
  t.after(() => admin.end())
  await admin.connect()
  await admin.query('begin; lock table archive')

  await transact(own.db, async (tx) => own.run(tx, 'select 1'))
})

test('the functions are checked once in 10 seconds, and a replaced one is noticed', async (t) => {
  let nowMs = nodeClock.monotonicMs()
  t.mock.method(nodeClock, 'monotonicMs', () => nowMs)
  const url = await freshPostgresUrl()
  const define = (name: string) =>
    queryOnce(
      url,
      `create or replace function enter() returns text language sql
      as $$ select set_config('${name}', 'acme', false) $$`,
    )
  await define('app.user')
  await queryOnce(url, 'create table seen (state text)')
  await using own = await open('pg', url)
  const query = t.mock.method(Client.prototype, 'query')
  const countChecks = () =>
    query.mock.calls.filter((call) => JSON.stringify(call.arguments[0]).includes('prosrc')).length

  for (let count = 0; count < 3; count += 1) await transact(own.db, async () => {})
  assert.equal(countChecks(), 1)

  await define('app.tenant')
  nowMs += 10_000
  await assertRestored(own, url, ['select enter()'])
  assert.equal(countChecks(), 2)
})

test('a template of postgres.js may call `set_config` only for the transaction', async () => {
  await using own = await open('postgres.js', plainUrl)

  await transact(own.db, (tx) => Object(tx)`select set_config('app.tenant', ${'acme'}, true)`)
  await assert.rejects(
    transact(own.db, (tx) => Object(tx)`select set_config('app.tenant', ${'acme'}, false)`),
    REFUSED,
  )
})

const BOUND = 'select set_config($1, $2, $3)'
const BINDING: Record<string, (tx: unknown, isLocal: boolean) => PromiseLike<unknown>> = {
  pg: (tx, isLocal) => Object(tx).query({ text: BOUND, values: ['app.tenant', 'acme', isLocal] }),
  TypeORM: (tx, isLocal) => Object(tx).query(BOUND, ['app.tenant', 'acme', isLocal]),
  Kysely: (tx, isLocal) =>
    sql`select set_config('app.tenant', ${'acme'}, ${isLocal})`.execute(Object(tx)),
  Prisma: (tx, isLocal) => Object(tx).$executeRawUnsafe(BOUND, 'app.tenant', 'acme', isLocal),
  'postgres.js': (tx, isLocal) =>
    Object(tx)`select set_config('app.tenant', ${'acme'}, ${isLocal})`,
}

for (const [name, bind] of Object.entries(BINDING))
  test(`${name}: the last argument of \`set_config\` can be a parameter that is true`, async () => {
    await using own = await open(name, plainUrl)

    await transact(own.db, (tx) => bind(tx, true))
    await assert.rejects(
      transact(own.db, (tx) => bind(tx, false)),
      { ...REFUSED, fix: /`true` as the last argument/ },
    )
  })

// Most of these libraries replace the driver's error with their own.
for (const name of ['Kysely', 'Prisma', 'Drizzle over pg', 'Sequelize', 'TypeORM'])
  test(`${name}: a function of \`db\` cannot make a setting for the session either`, async () => {
    await using own = await open(name, plainUrl)
    const set = (tx: unknown) => own.run(tx, "select set_config('app.tenant', 'acme', false)")

    for (const isBefore of [true, false]) {
      const db = async (work: (tx: unknown, client: unknown) => Promise<void>): Promise<unknown> =>
        own.begin(async (tx) => {
          if (isBefore) await set(tx)
          await work(tx, own.db)
          await set(tx)
        })

      await assert.rejects(
        transact(db, async () => {}),
        isBefore
          ? { ...REFUSED, code: 'HF_CONFIG_INVALID' }
          : { code: 'HF_DB_STATEMENT_FAILED', message: /beyond its transaction.*set local/ },
      )
    }
  })

test("the local setting of a function of `db` does not become the session's", async (t) => {
  const pool = new Pool({ connectionString: routinesUrl, max: 1 })
  t.after(() => pool.end())
  const db = async (work: (tx: unknown, client: unknown) => Promise<void>): Promise<void> => {
    const client = await pool.connect()
    await client.query("begin; set local app.tenant = 'globex'")
    await work(client, pool)
    await client.query('commit')
    client.release()
  }

  await transact(db, (tx) => Object(tx).query('insert into audited values (1)'))

  assert.deepEqual((await pool.query("select current_setting('app.tenant') as id")).rows, [
    { id: '' },
  ])
})
