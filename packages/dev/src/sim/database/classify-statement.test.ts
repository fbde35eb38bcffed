import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Traits, traitsOf } from './classify-statement.ts'

const FLAGS = [
  'begins',
  'isStrict',
  'keepsSnapshot',
  'steers',
  'sets',
  'locksSession',
  'undoesPart',
  'claims',
  'writes',
  'onlyReads',
  'isFrail',
  'stays',
  'commits',
  'ends',
  'commitsNothing',
  'isOfUser',
] as const satisfies readonly (keyof Traits)[]

type Flag = (typeof FLAGS)[number]

const statements: readonly (readonly [text: string, flags: readonly Flag[]])[] = [
  ['begin isolation level read committed', ['begins', 'steers']],
  ['BEGIN isolation level serializable', ['begins', 'isStrict', 'steers']],
  ['begin isolation level repeatable read', ['begins', 'keepsSnapshot', 'steers']],
  ['set transaction isolation level repeatable read', ['keepsSnapshot', 'steers']],
  ['begin; set local statement_timeout = 1', ['begins', 'steers']],
  ['begin; set local lock_timeout = 5; savepoint hf_1', ['begins', 'steers']],
  ['release savepoint hf_1; savepoint hf_2', ['steers']],
  ['rollback to savepoint hf_1; release savepoint hf_1', ['undoesPart', 'ends', 'commitsNothing']],
  ['rollback to savepoint a; savepoint b', ['undoesPart', 'writes', 'stays', 'ends']],
  ['select 1; savepoint a', ['writes', 'stays', 'isOfUser']],
  ['begin isolation level repeatable read; savepoint a', ['keepsSnapshot', 'writes', 'stays']],
  ['begin; insert into accounts values (1); commit', ['writes', 'stays', 'isOfUser']],
  ['-- name: Pay\nupdate accounts set cents = 0', ['writes', 'isOfUser']],
  ['/* x */ select 1', ['onlyReads', 'commitsNothing', 'isOfUser']],
  ['select 1; -- and no more', ['onlyReads', 'commitsNothing', 'isOfUser']],
  ['(select 1) union (select 2)', ['commitsNothing', 'isOfUser']],
  ["with x as (select 'delete') select * from x", ['isOfUser']],
  ['do $$ begin perform 1; end $$', ['writes', 'stays', 'isOfUser']],
  ["insert into notes values ('a; b')", ['writes', 'isOfUser']],
  ['start transaction', ['begins', 'steers', 'isOfUser']],
  ['savepoint hf_1', ['steers']],
  ['rollback to savepoint hf_1', ['undoesPart', 'ends', 'commitsNothing']],
  ['rollback', ['ends', 'commitsNothing']],
  ['commit', ['commits', 'ends']],
  ['insert into hf.inbox (scope, id) values ($1, $2)', ['claims', 'writes']],
  [
    'insert into hf.inbox (id) values ($1) on conflict (id) do update set status = 1',
    ['claims', 'writes'],
  ],
  ['insert into accounts values ($1)', ['writes', 'isOfUser']],
  ['update accounts set cents = 0', ['writes', 'isOfUser']],
  ['insert into sums select sum(cents) from accounts', ['writes', 'isFrail', 'isOfUser']],
  ['insert into hf.outbox (id) select $1::text', ['writes']],
  ['select id from jobs for update skip locked', ['writes', 'commitsNothing', 'isOfUser']],
  ['select id from jobs for key share', ['writes', 'commitsNothing', 'isOfUser']],
  ['select cents from accounts', ['onlyReads', 'commitsNothing', 'isOfUser']],
  ['select cents from accounts for update', ['writes', 'commitsNothing', 'isOfUser']],
  ['select setval($1, 1)', ['writes', 'commitsNothing', 'isOfUser']],
  ['set transaction read only', ['steers']],
  ['set local app.tenant = 1', ['steers']],
  ['set session app.tenant = 1', ['steers', 'sets']],
  ['select pg_advisory_lock(1)', ['locksSession', 'writes', 'stays', 'commitsNothing']],
  ['select id from hf.outbox', ['onlyReads', 'commitsNothing']],
]

test('each trait is read off the text, whether it is asked for the first time or again', () => {
  for (const [text, flags] of statements) {
    for (const traits of [traitsOf(text), traitsOf(text)]) {
      const found = FLAGS.filter((flag) => traits[flag])
      assert.deepEqual(found, flags, text)
    }
  }
})

test('the words of the trace stand in one line, however the text is broken', () => {
  const { words } = traitsOf(`\n  select cents\n    from ${'a'.repeat(100)}`)

  assert.equal(words, `select cents from ${'a'.repeat(52)}`)
})
