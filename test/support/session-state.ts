/** What a transaction can leave in its session, and how the next one sees it. */
import assert from 'node:assert/strict'
import type { Database } from '../../src/core/db/database.ts'

/** `dirty()` leaves one of each kind, and an insert into `audited` leaves a setting through a trigger. */
export const DIRTYING_ROUTINES: string = `
  create function dirty() returns void language plpgsql as $$ begin
    perform set_config('app.tenant', 'acme', false), pg_advisory_lock(7);
    set search_path = acme;
    create temp table scratch (id serial primary key);
    listen acme;
    set role pg_database_owner;
  end $$;
  create table audited (id int);
  create function note() returns trigger language plpgsql as $$ begin
    perform set_config('app.tenant', 'acme', false);
    return new;
  end $$;
  create trigger note before insert on audited for each row execute function note()`

/** The ways to define an `enter(tenant)` that makes a setting for the session. */
export const SETTING_FUNCTIONS: Readonly<Record<string, string>> = {
  'a function with a computed last argument of `set_config`': `
    create function enter(tenant text, is_local boolean default false) returns text language sql
    as $$ select set_config('app.tenant', coalesce(tenant, '', 'true'), is_local) $$`,
  'a SQL-standard function': `
    create function enter(tenant text, is_local boolean default false) returns text
    return set_config('app.tenant', lower(tenant), is_local)`,
  'a function with SET after a comment': `
    create function enter(tenant text) returns void language plpgsql as $$ begin -- Enter it
      set app.tenant = 'acme';
    end $$`,
}

/** The statements that leave something other than a setting. */
export const RESOURCE_STATEMENTS: readonly string[] = [
  'create temp table scratch (id serial primary key)',
  'select pg_advisory_lock(-7)::text, pg_advisory_lock_shared(-1, 2)::text',
  'declare kept cursor with hold for select 1',
  'listen acme',
]

/** An expression that describes the session. */
export const SESSION_STATE: string = `concat_ws(' | ',
  pg_backend_pid(),
  current_user,
  current_setting('search_path'),
  current_setting('timezone'),
  current_setting('tcp_keepalives_idle'),
  coalesce(current_setting('app.tenant', true), ''),
  array(select relname from pg_class where relnamespace = pg_my_temp_schema() order by 1),
  array(select objid from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()),
  array(select name from pg_cursors where name = 'kept'),
  array(select pg_listening_channels()))`

/** Checks Holdfast's own transactions. Consecutive ones must get the same session. */
export async function assertSessionsAreRestored(
  database: Database,
  { isRestricted = false } = {},
): Promise<void> {
  const bounds = { timeoutMs: 120_000 }
  await database.transaction(bounds, (tx) => tx.script(DIRTYING_ROUTINES))
  const read = async () => (await database.query(`select ${SESSION_STATE} as state`)).rows
  const before = await read()
  const run = (texts: readonly string[], isCommitted: boolean): Promise<void> =>
    database.transaction(bounds, async ({ application }) => {
      for (const text of texts) await application.query(text)
      if (!isCommitted) await application.query('select 1 / 0')
    })
  const settings = [
    'set search_path = acme',
    "set time zone 'Asia/Tokyo'",
    "select set_config('app.tenant', 'acme', false)",
  ]
  // A restricted role can neither switch roles nor create temporary tables.
  const privileged = [['set role pg_database_owner'], RESOURCE_STATEMENTS, ['select dirty()']]
  for (const texts of [
    ['insert into audited values (1)'],
    settings,
    ...(isRestricted ? [] : privileged),
  ]) {
    await run(texts, true)
    assert.deepEqual(await read(), before, `after a commit of ${texts.join('; ')}`)
    await assert.rejects(run(texts, false), /division by zero/)
    assert.deepEqual(await read(), before, `after a rollback of ${texts.join('; ')}`)
  }
}
