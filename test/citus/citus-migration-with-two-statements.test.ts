/** Citus forwards the whole text of a query for many kinds of DDL, so a file must be sent statement by statement. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { command, contract, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { start, type Started, writeMigrations } from '../support/citus-services.ts'

const bank = contract('bank', {
  pay: command({
    input: z.object({ id: z.int(), sleepMs: z.int().default(0) }),
    idempotencyKey: ({ id }) => String(id),
    http: { route: 'POST /pay' },
  }),
})

function release(files: readonly string[], { isDeclared = true } = {}) {
  const database = sql({ migrations: writeMigrations(...files) })
  return service(bank, isDeclared ? distributed(database) : database, {
    authorize: { pay: 'anyone' },
    handlers: {
      async pay({ tx, input: { id, sleepMs } }) {
        await tx.query('insert into payment (tenant, id) values ($1, $2)', [`t${id % 100}`, id])
        await pause(sleepMs)
      },
    },
  })
}

const CREATE = 'create table payment (tenant text, id int)'
const DISTRIBUTE = "select create_distributed_table('payment', 'tenant')"
const CHANGE = `
  alter table payment add column note text;
  create index payment_id on payment (tenant, id);
  create type state as enum ('open', 'paid');
  alter table payment add column state state default 'open';
  create function shout(text) returns text language sql immutable as $$ select upper($1); $$;
  update payment set note = shout(tenant);
  comment on table payment is 'a; b'`

test('files with several statements are applied, or name the line that has failed', async () => {
  await using citus = await startCitus()
  const first = `${CREATE}; ${DISTRIBUTE}; create index on payment (id)`
  const concurrently = 'create index concurrently on payment (note); alter table payment add c int'
  const files = [first, CHANGE, concurrently]
  await using app = await start(release(files), citus.coordinator.url)
  assert.equal((await app.post('/pay', { id: 1 })).error, undefined)
  assert.deepEqual(await citus.query('select state, c from payment'), [{ state: 'open', c: null }])

  const broken = 'alter table payment add column d int;\n\nalter table payment\n  ad column e int'
  await assert.rejects(start(release([...files, broken]), citus.coordinator.url), {
    code: 'HF_MIGRATION_FAILED',
    message: /0004_tables\.sql, line 4: syntax error/,
  })
  await assert.rejects(citus.query('select d from payment'), /column "d" does not exist/)
})

test('the release before the declaration still starts, until a table is distributed', async () => {
  await using citus = await startCitus()
  const startOnce = async (...args: Parameters<typeof release>): Promise<void> =>
    (await start(release(...args), citus.coordinator.url))[Symbol.asyncDispose]()

  await startOnce([CREATE])
  await startOnce([CREATE], { isDeclared: false })
  await startOnce([CREATE, DISTRIBUTE])

  await assert.rejects(startOnce([CREATE], { isDeclared: false }), {
    message: /1 writable Citus table/,
  })
})

test('a concurrent index build that has failed is repeated once its cause is gone', async () => {
  await using citus = await startCitus()
  const { url } = citus.coordinator
  const table = `${CREATE}; ${DISTRIBUTE}; insert into payment values ('a', 1), ('a', 1)`
  const next = release([table, 'create unique index concurrently once on payment (tenant, id)'])
  await assert.rejects(start(next, url), { code: 'HF_MIGRATION_FAILED' })
  await citus.query('delete from payment')

  await using app = await start(next, url)

  assert.equal((await app.post('/pay', { id: 1 })).error, undefined)
  await assert.rejects(citus.query("insert into payment values ('t1', 1)"), /duplicate key/)
})

test('an existing service cannot be declared and distributed by one release', async () => {
  await using citus = await startCitus()
  const { url } = citus.coordinator
  await using previous = await start(release([CREATE], { isDeclared: false }), url)

  for (let attempt = 0; attempt < 2; attempt += 1)
    await assert.rejects(start(release([CREATE, DISTRIBUTE]), url), {
      fix: /Deploy the declaration without that migration first/,
    })

  assert.equal((await previous.post('/pay', { id: 1 })).error, undefined)
})

for (const [how, distribute] of Object.entries({
  'in one transaction': DISTRIBUTE,
  concurrently: `-- holdfast:no-transaction\nselect create_distributed_table_concurrently('payment', 'tenant')`,
})) {
  test(`a running service is declared, distributed ${how} and migrated, and loses nothing`, async () => {
    await using citus = await startCitus()
    const { url } = citus.coordinator
    const table = `${CREATE}; alter table payment add primary key (tenant, id)`
    let app: Started = await start(release([table], { isDeclared: false }), url)
    const load = { sent: 0, isOver: false, errors: new Set<string>() }
    const send = async (sleepMs: number): Promise<void> => {
      while (!load.isOver) {
        const id = (load.sent += 1)
        const { error } = await app.post('/pay', { id, sleepMs })
        if (error !== undefined) load.errors.add(error)
      }
    }
    const clients = Promise.all([send(0), send(0), send(700)])
    try {
      for (const files of [[table], [table, distribute], [table, distribute, CHANGE]]) {
        await pause(500)
        const previous = app
        app = await start(release(files), url)
        await pause(1_000)
        await previous[Symbol.asyncDispose]()
      }
    } finally {
      load.isOver = true
      await clients
      await app[Symbol.asyncDispose]()
    }

    assert.deepEqual([...load.errors], [])
    const kind = "select citus_table_type from citus_tables where table_name = 'payment'::regclass"
    assert.deepEqual(await citus.query(kind), [{ citus_table_type: 'distributed' }])
    assert.deepEqual(await citus.query('select count(*)::int from payment'), [{ count: load.sent }])
  })
}
