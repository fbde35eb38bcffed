import assert from 'node:assert/strict'
import { test } from 'node:test'
import { effectsOf } from './statement-effects.ts'

const EXPECTED: Record<string, string> = {
  'select count(*), coalesce(max(a), 0) from t where a in (1, 2) for no key update': '',
  'select \'insert into t\', "update", updated_at from t -- delete from t': '',
  'with x (a) as (select 1), y(b) as (select 2) select * from x, unnest($1) as u(c)': '',
  "select set_config('a.b', concat($1, 'x'), TRUE)": '',
  'begin; set local role guest; set transaction read only; set constraints all deferred': '',
  'insert into "public"."t" ("a") values ($1) on conflict (a) do update set a = 1': 'mayWrite',
  'with gone as (delete from t returning a) table gone': 'mayWrite',
  'select 1; /* then */ UPDATE t\nSET a = 1': 'mayWrite',
  'create temp table t (a int) on commit drop': 'mayWrite',
  'select "app"."transfer"($1)': 'calls mayChangeSession',
  'select * from transfer(1) as t(a)': 'calls mayChangeSession',
  'call transfer()': 'mayWrite mayChangeSession',
  '/* why */ SET ROLE guest': 'mayChangeSession sessionCommand',
  'select 1; reset all': 'mayChangeSession sessionCommand',
  "select set_config('a.b', $1, true), pg_catalog.set_config($2, $3, $4)":
    'mayChangeSession localFlags',
  "select set_config('a.b', 'f', 't'), set_config('a.c', '', true::boolean)": '',
  "select set_config('a.b', 't', 'f')": 'mayChangeSession sessionCommand',
  "select set_config('a.b', 'c', not $1)": 'mayChangeSession sessionCommand',
  'set local role guest; RESET ROLE': 'mayChangeSession resetsRole',
  'create temporary table t (a int)': 'mayWrite mayChangeSession holdsResource',
  'select pg_try_advisory_lock(1)': 'mayChangeSession holdsLock',
  'select pg_advisory_xact_lock(1)': '',
  "do $$ begin update t\nset a = 1; raise 'set a = 1'; execute 'update t ' || 'set a = 1'; end $$":
    'mayWrite mayChangeSession',
  "do language plpgsql 'begin if ''a'' = ''a'' then set search_path = a; end if; end'":
    'mayWrite mayChangeSession sessionCommand',
  "DO $a$ DECLARE q text := format($b$SET ROLE %I$b$, 'a'); BEGIN EXECUTE q; END $a$":
    'mayWrite mayChangeSession sessionCommand',
  "do $$ declare note text := 'set up'; begin execute 'set local role a'; end $$":
    'mayWrite mayChangeSession',
}

test('the effects of a statement are found outside its literals and comments', () => {
  for (const [text, expected] of Object.entries(EXPECTED)) {
    const found = Object.entries(effectsOf(text)).filter(([, value]) =>
      Array.isArray(value) ? value.length > 0 : value,
    )

    assert.equal(found.map(([name]) => name).join(' '), expected, text)
  }
})

test('a call has the name under which PostgreSQL stores its function', () => {
  const { calls } = effectsOf('select App.Pay(1), "App"."Pay.""Now"(2), Ändern(3), count(*)')

  assert.deepEqual(calls, ['pay', 'Pay."Now', 'Ändern'])
})
