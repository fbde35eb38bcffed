/**
 * Every handler has its own transaction, however many run at once. Each test uses something that lasts for one
 * transaction, and so would leak between handlers that shared one. They need PostgreSQL, because PGlite has
 * one connection.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { BATCH_MEDIA_TYPE, writeEnvelopes } from '../../../src/core/events/envelope/envelope.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { incomingRequest, createTestContext } from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { createServiceServer } from '../../support/service-server.ts'

const SCHEMA = `
  create table doc (tenant text, body text);
  insert into doc values ('a', 'a-secret'), ('b', 'b-secret'), ('c', 'c-secret');
  alter table doc enable row level security;
  alter table doc force row level security;
  create policy by_tenant on doc using (
    tenant = current_setting('app.tenant', true) or current_setting('app.admin', true) = 'on');
  create function export_docs(tenant text, is_admin boolean) returns text language plpgsql as $$
  begin
    perform set_config('app.tenant', tenant, true);
    if is_admin then perform set_config('app.admin', 'on', true); end if;
    return (select string_agg(body, ',' order by body) from doc);
  end $$;

  create table journal (cents int);
  create function check_balance() returns trigger language plpgsql as $$
  begin
    if (select sum(cents) from journal) <> 0 then raise 'the journal does not balance'; end if;
    return null;
  end $$;
  create constraint trigger balanced after insert on journal
    deferrable initially deferred for each row execute function check_balance();

  create function total(numbers int[]) returns bigint language plpgsql as $$
  begin
    create temp table if not exists scratch (n int) on commit delete rows;
    insert into scratch select unnest(numbers);
    return (select sum(n) from scratch);
  end $$;

  create table audit (id text, actor text default nullif(current_setting('app.actor', true), ''));
  create table counter (name text primary key, n int not null);
  insert into counter values ('a', 0), ('b', 0)`

// Row-level security does not apply to a superuser.
const adminUrl = await freshPostgresUrl()
const url = Object.assign(new URL(adminUrl), { username: 'tenant_app', password: 'test' })
await queryOnce(
  adminUrl,
  `create role tenant_app login password 'test'; create role tenant_user role tenant_app;
   alter database ${url.pathname.slice(1)} owner to tenant_app`,
)
const world = nodeWorld(httpNetwork())
const database = openDatabase(connectPostgres({ url: url.href, poolSize: 10 }), world)
after(() => database.close())
await migrate(database, [{ number: 1, name: 'cases', sql: SCHEMA }])

const Statements = z.object({ id: z.string(), statements: z.array(z.string()) })
const feed = contract('feed', { changed: event({ payload: Statements }) })
const docs = contract('docs', {
  run: command({ input: Statements, output: z.string(), idempotencyKey: ({ id }) => id }),
})
const db = sql({ migrations: new URL('file:///nowhere/') })

/** The ID of each handler invocation. */
const started: string[] = []
const docsService = service(docs, db, {
  handlers: {
    run: async ({ tx, input }) => {
      started.push(input.id)
      const results = await Promise.all(input.statements.map((text) => tx.query(text)))
      return Object.values(results.at(-1)?.rows[0] ?? {}).join()
    },
  },
  subscriptions: [
    subscribe(feed.changed, async ({ tx, event: { id, statements } }) => {
      started.push(id)
      await Promise.all(statements.map((text) => tx.query(text)))
    }),
  ],
})
const shop = system('shop', { services: [service(feed, db, { handlers: {} }), docsService] })
const serviceContext = createTestContext(
  { system: shop, service: docsService },
  { world, database },
)
const DEADLINE = { 'holdfast-deadline-ms': '30000' }
let ids = 0
const newId = (): string => `id-${(ids += 1)}`

/** Runs the statements as one command. Returns the last row as text, or the status of a failure. */
async function run(statements: readonly string[], id = newId()): Promise<string | number> {
  const headers = { 'content-type': 'application/json', ...DEADLINE }
  const request = {
    ...incomingRequest(JSON.stringify({ id, statements }), headers),
    path: '/docs/run',
  }
  // A new server each time, so that admission control has no history.
  const { status, body } = await createServiceServer({ ...serviceContext, access: 'audit' }).handle(
    request,
  )
  return status === 200 ? z.string().parse(JSON.parse(new TextDecoder().decode(body))) : status
}

/** Runs each statement as a command of its own, all at once, after a history of fast one-statement commands. */
async function runConcurrently(statements: readonly string[]): Promise<(string | number)[]> {
  await run(['select 1'])
  return Promise.all(statements.map((text) => run([text])))
}

/** Delivers events with one ordering key in a single request. */
async function deliver(events: readonly z.infer<typeof Statements>[]): Promise<void> {
  const messages = events.map((payload) => ({
    id: payload.id,
    edge: 'feed>docs',
    event: 'feed.changed',
    key: 'one-key',
    payload,
    time: new Date().toISOString(),
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    attempt: 1,
  }))
  const headers = { 'content-type': BATCH_MEDIA_TYPE, ...DEADLINE }
  const { status } = await createServiceServer({ ...serviceContext, access: 'audit' }).handle(
    incomingRequest(writeEnvelopes(messages, 'feed'), headers),
  )
  assert.equal(status, 204)
}

const update = (name: string): string => `update counter set n = n + 1 where name = '${name}'`

const fourTimes = <T>(...items: T[]): T[] => [...items, ...items, ...items, ...items]

test("an administrator's transaction-local flag does not show other tenants' rows to a tenant", async () => {
  const results = await runConcurrently(
    fourTimes(`select export_docs('a', true)`, `select export_docs('b', false)`),
  )

  assert.deepEqual(results, fourTimes('a-secret,b-secret,c-secret', 'b-secret'))
})

test('a deferred constraint is checked for each command', async () => {
  const results = await runConcurrently(
    fourTimes('insert into journal values (100)', 'insert into journal values (-100)'),
  )

  assert.deepEqual(results, fourTimes(500, 500))
  assert.equal((await database.query('select from journal')).rowCount, 0)
})

test('a temporary table that is emptied on commit holds the rows of one command', async () => {
  const results = await runConcurrently(fourTimes(`select total('{1,2}')`, `select total('{10}')`))

  assert.deepEqual(results, fourTimes('3', '10'))
})

test('concurrent commands have different transaction IDs', async () => {
  const text = 'select pg_current_xact_id()'

  const results = await runConcurrently(fourTimes(text, text))

  assert.equal(new Set(results).size, 8)
})

test('SET LOCAL in one event handler does not reach the next event', async () => {
  await deliver([
    {
      id: newId(),
      statements: [`set local app.actor = 'ada'`, `insert into audit values ('first')`],
    },
    { id: newId(), statements: [`insert into audit values ('second')`] },
  ])

  const { rows } = await database.query('select id, actor from audit order by id')
  assert.deepEqual(rows, [
    { id: 'first', actor: 'ada' },
    { id: 'second', actor: null },
  ])
})

test("an event handler's row locks are released before the next event starts", async () => {
  const isWaiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  const holdsA = Promise.withResolvers<void>()
  const secondEventWaits = Promise.withResolvers<void>()

  // This transaction locks A and then B. The events lock B and then A, one row each.
  const transfer = database.transaction({ timeoutMs: 30_000 }, async (tx) => {
    await tx.query(update('a'))
    holdsA.resolve()
    await secondEventWaits.promise
    await tx.query(`select from counter where name = 'b' for update nowait`)
  })
  await holdsA.promise
  const delivered = deliver(['b', 'a'].map((name) => ({ id: newId(), statements: [update(name)] })))
  await eventually(async () => (await database.query(isWaiting)).rowCount > 0)
  secondEventWaits.resolve()

  await Promise.all([assert.doesNotReject(transfer), delivered])
})

test("a handler's code does not start for a duplicate", async () => {
  const [key, id] = [newId(), newId()]
  await runConcurrently(['select 1'])
  await deliver([{ id: newId(), statements: ['select 1'] }])
  started.length = 0

  await Promise.all(fourTimes(key).map((each) => run(['select 1'], each)))
  await run(['select 1'], key)
  await deliver([{ id, statements: ['select 1'] }])
  await deliver([{ id, statements: ['select 1'] }])

  assert.deepEqual(started, [key, id])
})

test('SET LOCAL ROLE lasts until the commit, and does not stop the response from being stored', async () => {
  await database.transaction({ timeoutMs: 30_000 }, (tx) =>
    tx.script(`
      create table note (author text);
      grant insert on note to tenant_user;
      create function check_role() returns trigger language plpgsql as $$
        begin assert current_user = 'tenant_user'; return null; end $$;
      create constraint trigger as_tenant after insert on note
        deferrable initially deferred for each row execute function check_role()`),
  )
  const statements = [
    'set local role tenant_user',
    `insert into note values ('ada')`,
    'select current_user',
  ]
  const id = newId()

  const results = [
    await run(statements, id),
    await run(statements, id),
    await run(['select current_user']),
  ]

  assert.deepEqual(results, ['tenant_user', 'tenant_user', 'tenant_app'])
  assert.equal((await database.query('select from note')).rowCount, 1)
})
