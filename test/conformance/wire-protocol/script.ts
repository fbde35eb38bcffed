/**
 * Uses `pg` and postgres.js in many ways and records what they return. The test runs it against
 * PostgreSQL, and as a program in the simulator. It waits for conditions, never for fixed times.
 */
import { once } from 'node:events'
import pg from 'pg'
import Cursor from 'pg-cursor'
import postgres from 'postgres'

type Case = (clients: Clients) => Promise<unknown>

interface Clients {
  readonly a: pg.Client
  readonly b: pg.Client
  readonly sql: postgres.Sql
  readonly connect: (config?: pg.ClientConfig) => Promise<pg.Client>
}

const SCHEMA = `
  drop schema if exists public, other cascade;
  create schema public;
  create schema other;
  create table item (id int primary key, name varchar(20) unique deferrable initially deferred);
  create table other.item (id text primary key);
  insert into item values (1, 'one');
  insert into other.item values ('other')`

const ERROR_FIELDS = ['severity', 'code', 'message', 'detail', 'hint', 'position']
const OBJECT_FIELDS = ['schema', 'table', 'column', 'constraint', 'constraint_name']

function describeError(error: object): unknown {
  const names = [...ERROR_FIELDS, ...OBJECT_FIELDS]
  return Object.fromEntries(names.map((name) => [name, Reflect.get(error, name)]))
}

function describeResult({ command, rowCount, rows, fields }: pg.QueryResult): unknown {
  const columns = fields.map((field) => ({ ...field, tableID: field.tableID > 0 }))
  return { command, rowCount, rows, columns }
}

/** Runs queries in order, and returns the outcome of each with the transaction status after it. */
async function run(
  client: pg.Client,
  ...queries: readonly (string | pg.QueryConfig)[]
): Promise<unknown[]> {
  const log: unknown[] = []
  const onNotice = (notice: object): void => void log.push(Reflect.get(notice, 'message'))
  client.on('notice', onNotice)
  for (const query of queries) {
    const ready = once(client.connection, 'readyForQuery')
    const described = client
      .query(query)
      .then((result) => [result].flat().map(describeResult), describeError)
    const [outcome, [{ status }]] = await Promise.all([described, ready])
    log.push({ outcome, status })
  }
  client.off('notice', onNotice)
  return log
}

/** Collects the payloads that `listener` receives until `sender` sends `end` after `work`. */
async function collect(
  listener: pg.Client,
  sender: pg.Client,
  work: () => Promise<unknown>,
): Promise<unknown> {
  const payloads: string[] = []
  const { promise, resolve } = Promise.withResolvers<void>()
  listener.on('notification', ({ channel, payload }) => {
    if (channel === 'done') resolve()
    else payloads.push(`${channel}: ${payload}`)
  })
  await listener.query('listen done')
  const log = await work()
  await sender.query('notify done')
  await promise
  return { log, payloads }
}

/** Sends statements with a single Sync, which no driver here does by itself. */
async function runBatch({ connection }: pg.Client, texts: readonly string[]): Promise<unknown> {
  const ready = once(connection, 'readyForQuery')
  for (const text of texts) {
    connection.parse({ name: '', text, types: [] }, true)
    connection.bind({}, true)
    connection.execute({}, true)
  }
  connection.sync()
  const [{ status }] = await ready
  return status
}

const ITEMS = 'select * from item order by id'

const pgCases: Readonly<Record<string, Case>> = {
  'values and column descriptions': async ({ a }) =>
    run(
      a,
      ITEMS,
      {
        text: 'select $1::text, $2::bytea, $3::int[], $4::jsonb, $5::numeric(6, 2), $6::date::text',
        values: ['é😀', Buffer.from([0, 255]), [1, null], { a: 1 }, '1.5', '2026-01-02'],
      },
      'select from item',
      '',
      '-- nothing',
    ),
  'binary results': async ({ connect }) =>
    run(await connect({ binary: true } as pg.ClientConfig), {
      text: 'select $1::int4 as small, 2::int8 as big, $2::text as name',
      values: [7, 'x'],
    }),
  'errors and notices': async ({ a }) =>
    run(
      a,
      'insert into item values (1)',
      'select nam from item',
      { text: 'select $1::int', values: ['x'] },
      { text: 'select $1::int, $2::int', values: [1] },
      { text: 'select $1::int; select 2', values: [1] },
      "do $$ begin raise notice 'first'; raise exception 'then' using hint = 'h'; end $$",
      'commit',
    ),
  'transactions and savepoints': async ({ a }) =>
    run(
      a,
      'start transaction',
      'savepoint s',
      'select 1 / 0',
      'select 1',
      'rollback to s',
      'insert into item select 2 where not exists (select from item where id = 2)',
      'commit',
      'begin',
      'select 1 / 0',
      'commit',
      ITEMS,
    ),
  'several statements in one query': async ({ a }) =>
    run(
      a,
      "select ';' as a; insert into item values (2) returning id",
      'insert into item values (3); select missing',
      'insert into item values (4); commit; insert into item values (5); select 1 / 0',
      'insert into item values (6); begin; insert into item values (7)',
      'rollback',
      'begin; select 1 / 0; commit',
      'rollback',
      "insert into item values (8, 'one'); select 1",
      ITEMS,
    ),
  'statements before one Sync are one transaction': async ({ a, b }) => {
    const log: unknown[] = []
    // The client would reject the responses to messages that it did not send.
    for (const event of ['parseComplete', 'commandComplete', 'errorMessage'])
      a.connection.removeAllListeners(event)
    a.connection.on('commandComplete', ({ text }) => log.push(text))
    a.connection.on('errorMessage', ({ code }) => log.push(code))
    log.push(await runBatch(a, ['insert into item values (2)', 'selec', 'delete from item']))
    log.push(await runBatch(a, ['insert into item values (3)', 'insert into item values (4)']))
    return [log, await run(b, ITEMS)]
  },
  'named statements belong to their connection': async ({ a, b }) => [
    await run(a, { name: 'n', text: 'select * from later' }, 'create table later (x int)'),
    await run(a, { name: 'n', text: 'select * from later' }),
    await run(b, { name: 'n', text: 'select 2 as y' }, 'deallocate n'),
    await run(b, { name: 'n', text: 'select 2 as y' }, 'deallocate all', 'discard all'),
    await run(a, { name: 'n', text: 'select * from later' }),
  ],
  'schema changes, also when rolled back': async ({ a }) =>
    run(a, ITEMS, 'begin', 'alter table item add extra int', ITEMS, 'rollback', ITEMS),
  'settings belong to their connection': async ({ a, b, connect }) => [
    await run(a, 'set search_path to other', ITEMS, 'set statement_timeout = 60000'),
    await run(b, ITEMS),
    await run(await connect({ options: '-c search_path=other,public' }), ITEMS),
    await run(await connect({ application_name: "it's me" }), 'show application_name'),
    await run(a, ITEMS, 'discard all', ITEMS),
    await connect({ options: '-c no_such=1' }).catch(describeError),
  ],
  'advisory locks belong to their connection': async ({ a, b }) => {
    const log = [await run(a, 'select pg_advisory_lock(1)')]
    log.push(await run(b, 'select pg_try_advisory_lock(1)'))
    const waiting = run(b, 'select pg_advisory_lock(1)')
    await a.end()
    return [...log, await waiting]
  },
  extensions: async ({ a }) =>
    run(
      a,
      'create extension citext; create extension pgcrypto; create extension "uuid-ossp"',
      "select 'A'::citext = 'a', encode(digest('a', 'sha1'), 'hex'), uuid_generate_v4() is null",
    ),
  cursors: async ({ a }) => {
    const cursor = a.query(new Cursor('select generate_series(1, $1::int) as n', [4]))
    const pages = [await cursor.read(2), await cursor.read(2), await cursor.read(2)]
    const unfinished = a.query(new Cursor(ITEMS))
    await unfinished.read(1)
    await unfinished.close()
    const error = await a.query(new Cursor('select missing')).read(1).catch(describeError)
    return [pages, error, (await a.query(ITEMS)).rows]
  },
  'notifications are delivered at commit': async ({ a, b }) =>
    collect(b, a, async () => [
      await run(b, 'listen "Jobs"', 'begin; listen never; rollback', 'listen gone; unlisten gone'),
      await run(
        a,
        'notify "Jobs"; notify jobs; notify never; notify gone',
        `begin; notify "Jobs", 'rolled back'; rollback`,
        `notify "Jobs", 'failed'; select 1 / 0`,
        `begin; notify "Jobs", 'it''s é'; notify "Jobs", 'it''s é'; savepoint s`,
        `notify "Jobs", 'undone'; rollback to s`,
      ),
      await run(b, `select pg_notify('Jobs', 'committed first')`),
      await run(a, 'commit', `do $$ begin notify "Jobs", 'in a function'; end $$`),
    ]),
  'notifications are not kept for a new connection': async ({ a, b, connect }) => {
    await b.query('listen jobs')
    await b.end()
    await a.query("notify jobs, 'lost'")
    const next = await connect()
    return collect(next, a, async () => run(next, 'listen jobs', "notify jobs, 'own'"))
  },
}

const postgresJsCases: Readonly<Record<string, Case>> = {
  'postgres.js infers types and pipelines': async ({ sql }) => {
    const select = async (n: number): Promise<unknown> =>
      sql`select ${n} + 1 as n, ${true} as b, ${sql.json({ n })}::jsonb as j, ${[n]}::int[] as a`
    const failing = sql`insert into item values (${1})`.catch(describeError)
    return Promise.all([select(1), failing, select(2), sql`selec`.catch(describeError), select(3)])
  },
  'postgres.js describes without executing': async ({ sql }) => {
    const { types, columns } = await sql`delete from item where id = ${1} returning *`.describe()
    return [types, columns.map(({ name, type }) => [name, type]), await sql.unsafe(ITEMS)]
  },
  'postgres.js transactions and cursors': async ({ sql }) => {
    const pages: unknown[] = []
    await sql.begin(async (tx) => {
      await tx`insert into item ${tx([{ id: 2 }, { id: 3 }])}`
      await tx.savepoint(async (inner) => inner`insert into item values (2)`).catch(() => undefined)
      await tx`select id from item order by 1`.cursor(2, (rows) => void pages.push([...rows]))
    })
    return pages
  },
  'postgres.js cancels a statement that waits for a lock': async ({ a, sql }) => {
    await a.query("begin; update item set name = 'locked'")
    await sql`select 1`
    const waiting = sql`update item set name = 'canceled'`.execute()
    // A request that arrives before the statement waits has no effect, so it is repeated. The
    // public `cancel` works only once.
    const cancel: (query: unknown) => unknown = Reflect.get(waiting, 'canceller')
    const timer = setInterval(() => cancel(waiting), 200)
    const error = await waiting.catch(describeError)
    clearInterval(timer)
    return [error, await run(a, 'commit', ITEMS)]
  },
}

/** The names of all cases. */
export const CASE_NAMES: readonly string[] = Object.keys({ ...pgCases, ...postgresJsCases })

/** Runs every case on new connections and fresh tables, and returns the results as JSON. */
export async function runScript(url: string): Promise<string> {
  const results: Record<string, unknown> = {}
  for (const [name, runCase] of Object.entries({ ...pgCases, ...postgresJsCases }))
    results[name] = await withClients(url, runCase)
  return JSON.stringify(results)
}

async function withClients(url: string, runCase: Case): Promise<unknown> {
  const opened: pg.Client[] = []
  const connect = async (config: pg.ClientConfig = {}): Promise<pg.Client> => {
    const client = new pg.Client({ connectionString: url, ...config })
    await client.connect()
    opened.push(client)
    return client
  }
  const [a, b, sql] = [await connect(), await connect(), postgres(url, { max: 1 })]
  try {
    await a.query(SCHEMA)
    return await runCase({ a, b, sql, connect })
  } finally {
    await Promise.all([...opened, sql].map(async (each) => each.end()))
  }
}
