/** Tests the conversion of the rows of 0.2 and 0.3, and the invariants of `core/db/migrations/convert-rows.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { OLD_JOB_ROWS } from '../../../../src/core/jobs/old-rows.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { column, open, script } from '../../../support/migrating.ts'
import { convertOldRows, forgetConversions } from '../../../support/old-rows.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { holdOpen } from './next-version.ts'

async function openTables() {
  const url = await freshPostgresUrl()
  const database = open(connectPostgres({ url }))
  await migrate(database, [], ALL_FEATURES)
  return Object.assign(database, { url })
}

const route = (headers: object): string => JSON.stringify({ headers, body: ',"set-cookie":"\0"' })

test('a stored response loses its cookies, and nothing else', async () => {
  await using database = await openTables()
  const result = JSON.stringify({ value: { headers: { 'set-cookie': 'a=1' } } })
  const cases = [
    [route({ 'set-cookie': 'a=1' }), route({})],
    [route({ 'set-cookie': 'a="1,}\\', etag: '"1"' }), route({ etag: '"1"' })],
    [route({ link: ['a', 'b'], 'set-cookie': ['a="1]"', 'b=2'] }), route({ link: ['a', 'b'] })],
    [route({ age: 5, 'set-cookie': [], etag: ']' }), route({ age: 5, etag: ']' })],
    [route({ etag: '"1"' }), route({ etag: '"1"' })],
    // This is a result of `runOnce`.
    [result, result],
  ]
  await database.query(
    `insert into hf.inbox (id, kind, status, response)
     select gen_random_uuid(), hf.inbox_kind('once'), position, response
     from unnest($1::text[]) with ordinality as given(response, position)`,
    [cases.map(([stored]) => stored)],
  )

  await convertOldRows(database)

  assert.deepEqual(
    await column(database, 'select response from hf.inbox order by status'),
    cases.map(([, converted]) => converted),
  )
})

test('the record of a skipped dead letter loses its payload and its key', async () => {
  await using database = await openTables()
  await database.query(
    `insert into hf.inbox (id, kind, state, response)
     values (gen_random_uuid(), hf.inbox_kind('dead'), 'dead', '{"by": "ada", "key": "secret", "payload": "secret"}')`,
  )

  await convertOldRows(database)

  assert.deepEqual(await column(database, 'select response from hf.inbox'), ['{"by": "ada"}'])
})

test('the audit log no longer quotes an error', async () => {
  await using database = await openTables()
  const current = 'cancel error="[redacted]" tenant="acme"'
  await database.query(
    `insert into hf.audit (kind, name, action, actor, reason) select 'job', 'mail', unnest($1::text[]), 'ada', ''`,
    [['retry error="secret"', current]],
  )

  await convertOldRows(database)

  assert.deepEqual(await column(database, 'select action from hf.audit order by action'), [
    current,
    'retry error="[redacted]"',
  ])
})

test('only erased work loses its unique key and its late events', async () => {
  await using database = await openTables()
  await script(
    database,
    `insert into hf.job (name, tenant, id, status, context, unique_key, run_id)
     values ('mail', '', gen_random_uuid(), 'completed', '{"isErased": true}', 'secret', null),
       ('mail', '', gen_random_uuid(), 'parked', '{}', 'kept', null),
       ('workflow:signup', '', gen_random_uuid(), 'completed', '{"isErased": true}', null, 'secret'),
       ('workflow:signup', '', gen_random_uuid(), 'scheduled', '{}', null, 'kept');
     insert into hf.workflow_event (run, number, type, version, payload)
     select id, 1, 'note', 1, run_id from hf.job where run_id is not null`,
  )

  await convertOldRows(database)

  const left = `select unique_key from hf.job where unique_key is not null
    union all select payload from hf.workflow_event`
  assert.deepEqual(await column(database, left), ['kept', 'kept'])
})

for (const table of ['hf.waiting_event', 'hf.move_waiting_event'])
  test(`an event in ${table} gets the code, the pattern and the hint of today's errors`, async () => {
    await using database = await openTables()
    const old = 'HF_HANDLER_FAILED: Order 7; see the service log for details'
    await script(
      database,
      `insert into hf.waiting_event (
         name, tenant, id, event_id, ordering_key, payload, headers, status, error, attempt_history)
       values ('a>b', '', gen_random_uuid(), '1', '', '{}', '{}', 'failed', '${old}', '[{"message": "${old}"}]');
       with taken as (delete from hf.waiting_event returning *) insert into ${table} table taken`,
    )

    await convertOldRows(database)

    const error = 'HF_HANDLER_FAILED: Order 7; see the log for details'
    const text = `select error, error_code, error_pattern, attempt_history from ${table}`
    assert.deepEqual((await database.query(text)).rows, [
      {
        error,
        error_code: 'HF_HANDLER_FAILED',
        error_pattern: error.replace('7', '#'),
        attempt_history: [{ message: error }],
      },
    ])
  })

test('no `cancelId` is left for which a worker of 0.4 would refuse to start', async () => {
  await using database = await openTables()
  await script(
    database,
    `insert into hf.cancelable_event (id, event, cancel_id, due_at) values ('1', 'reminded', 'c', now());
     insert into hf.move_cancelable_event table hf.cancelable_event`,
  )

  await convertOldRows(database)

  const left = 'table hf.cancelable_event union all table hf.move_cancelable_event'
  assert.deepEqual(await column(database, left), [])
})

test('conversion-misses-no-row, conversion-blocks-no-writes: a locked row holds up only the conversion', async () => {
  await using database = await openTables()
  const { url } = database
  await script(
    database,
    `insert into hf.job (name, tenant, id, status, error, priority)
     select 'mail', '', gen_random_uuid(), 'failed', 'Order ' || n, n from generate_series(1, 300) as n`,
  )
  await queryOnce(
    url,
    `do $$ begin
       execute format('alter database %I set default_transaction_isolation = serializable', current_database());
     end $$`,
  )
  // The conversion has met the lock, and pauses before it tries again.
  const blocked = `select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`
  let converting: Promise<void>
  {
    await using _ = await holdOpen(url, 'select from hf.job where priority = 250 for update')
    converting = convertOldRows(url)
    await eventually(async () => (await queryOnce(url, blocked)).length === 1)

    await queryOnce(
      url,
      `set lock_timeout = '5s'; update hf.job set failures = 1 where priority <> 250`,
    )
  }
  await converting

  assert.deepEqual(await column(database, 'select distinct error_pattern from hf.job'), ['Order #'])
})

test('conversion-blocks-no-writes: a transaction changes at most 100 rows', async () => {
  await using database = await openTables()
  await database.query(
    `insert into hf.job (name, tenant, id, status, error)
     select 'mail', '', gen_random_uuid(), 'failed', 'down' from generate_series(1, 250)`,
  )

  await convertOldRows(database)

  const sizes = 'select count(*) <= 100 from hf.job group by xmin::text'
  assert.deepEqual(new Set(await column(database, sizes)), new Set([true]))
  assert.deepEqual(await column(database, 'select distinct error_pattern from hf.job'), ['down'])
})

test('a batch reads only the beginning of the rows that remain', async () => {
  await using database = await openTables()
  await forgetConversions(database)
  await script(
    database,
    `insert into hf.job (name, tenant, id, status, error)
     select 'mail', '', gen_random_uuid(), 'failed', 'down' from generate_series(1, 3000);
     analyze hf.job`,
  )
  const count = `select (seq_tup_read + idx_tup_fetch)::int as rows from pg_stat_xact_user_tables where relname = 'job'`

  const read = await database.transaction({ timeoutMs: 60_000 }, async (tx) => {
    const [before] = (await tx.query<{ rows: number }>(count)).rows
    await tx.script(OLD_JOB_ROWS)
    const [after] = (await tx.query<{ rows: number }>(count)).rows
    return (after?.rows ?? 0) - (before?.rows ?? 0)
  })

  assert.ok(read > 0 && read < 1_000, `It has read ${read} rows.`)
})

test('conversion-keeps-its-progress: after a failure, another process reads only the remaining rows', async () => {
  await using database = await openTables()
  await script(
    database,
    `insert into hf.job (name, tenant, id, status, error)
     select 'mail', to_char(n, '000'), gen_random_uuid(), 'failed', 'down' from generate_series(1, 250) as n;
     alter table hf.job add constraint stop check (tenant <> ' 250' or error_pattern is null)`,
  )
  await assert.rejects(convertOldRows(database), { code: 'HF_MIGRATION_FAILED' })
  // A conversion that started over would convert this row again.
  await script(
    database,
    `alter table hf.job drop constraint stop;
     update hf.job set error_pattern = null where tenant = ' 001'`,
  )

  await migrate(database, [], ALL_FEATURES)

  const left = 'select tenant from hf.job where error_pattern is null'
  assert.deepEqual(await column(database, left), [' 001'])
  assert.deepEqual(await column(database, 'select file from hf.migration_progress'), [])
})

test('a conversion runs no statement outside a transaction, which a pooler or a timeout could stop', async () => {
  await using database = await openTables()
  await database.query(
    `insert into hf.inbox (id, kind, state, response)
     select gen_random_uuid(), hf.inbox_kind('dead'), 'dead', case when n % 5000 = 0 then '{"key": 1}' else '{}' end
     from generate_series(1, 25000) as n`,
  )
  await forgetConversions(database)
  database.runStandalone = () => assert.fail('A statement ran outside a transaction.')

  await migrate(database, [], ALL_FEATURES)

  assert.deepEqual(await column(database, 'select distinct response from hf.inbox'), ['{}'])
})

test('the tables of a database that 0.4 has created are not read', async () => {
  await using database = await openTables()
  await database.query(`delete from hf.migration where name = 'old_rows'`)
  await database.query(
    `update hf.migration set applied_at = now() where scope = 'hf' and number in (5, 6)`,
  )
  await using _ = await holdOpen(database.url, 'lock table hf.inbox, hf.audit')

  const { applied } = await migrate(database, [], ALL_FEATURES)

  assert.equal(applied.length, 2)
})
