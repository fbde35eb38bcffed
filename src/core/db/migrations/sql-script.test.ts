import assert from 'node:assert/strict'
import { test } from 'node:test'
import { atomicScriptOf } from './migration-plan.ts'
import { splitScript } from './sql-script.ts'

for (const statement of [
  `select ';', 'it''s;', '\\'`,
  String.raw`select E'\';', e'a'';'`,
  'select 1 as "a;""b"',
  'do $$ begin; end $$',
  'do $a$ select $$;$$; $b$ $a$',
  'select a$b$, $1',
  'select /* ; /* ; */ ; */ 1 -- ;\n + 1',
  'create rule r as on insert to t do (select 1; select 2)',
  'create function f() returns int begin atomic select case when true then 1 end; select 2; end',
]) {
  test(`a semicolon does not end the statement in: ${JSON.stringify(statement)}`, () => {
    const texts = splitScript(`-- it's first\n${statement};; select 0`).map(({ text }) => text)

    assert.deepEqual(texts, [statement, 'select 0'])
  })
}

test('an unterminated quote or comment extends to the end of the script', () => {
  for (const opening of ["'", "E'", '"', '$$', '/*'])
    assert.equal(splitScript(`select ${opening} a; b`).length, 1)
})

const isAtomic = (sql: string): boolean =>
  atomicScriptOf({ number: 1, name: 'a', sql }) !== undefined

test('only a statement that PostgreSQL refuses in a transaction makes a file run in steps', () => {
  const atomic = [
    '-- create index concurrently\nselect 1',
    `select '; vacuum'`,
    'refresh materialized view concurrently totals',
    'create index "concurrently" on t (a)',
  ]
  const stepwise = [
    'select 1; CREATE UNIQUE\nINDEX /* a */ CONCURRENTLY i on t (a)',
    'drop index concurrently i',
    'reindex table concurrently t',
    'alter table t detach partition p concurrently',
    'vacuum analyze t',
    '-- holdfast:no-transaction\r\ncall backfill()',
  ]

  assert.deepEqual([...atomic, ...stepwise].filter(isAtomic), atomic)
})
