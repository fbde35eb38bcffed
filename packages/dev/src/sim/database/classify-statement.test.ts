import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type StatementInfo, classifyStatement } from './classify-statement.ts'

const FLAGS = [
  'begins',
  'isSerializable',
  'isRepeatableRead',
  'isControl',
  'changesSettings',
  'usesSessionLock',
  'rollsBackToSavepoint',
  'claimsInboxKey',
  'writes',
  'isReadOnly',
  'isUnsafeToReplay',
  'keepsBackend',
  'commits',
  'ends',
  'commitsNothing',
  'isUserStatement',
] as const satisfies readonly (keyof StatementInfo)[]

type Flag = (typeof FLAGS)[number]

const statements: readonly (readonly [text: string, flags: readonly Flag[]])[] = [
  ['begin isolation level read committed', ['begins', 'isControl']],
  ['BEGIN isolation level serializable', ['begins', 'isSerializable', 'isControl']],
  ['begin isolation level repeatable read', ['begins', 'isRepeatableRead', 'isControl']],
  ['set transaction isolation level repeatable read', ['isRepeatableRead', 'isControl']],
  ['begin; set local statement_timeout = 1', ['begins', 'isControl']],
  ['begin; set local lock_timeout = 5; savepoint hf_1', ['begins', 'isControl']],
  ['release savepoint hf_1; savepoint hf_2', ['isControl']],
  [
    'rollback to savepoint hf_1; release savepoint hf_1',
    ['rollsBackToSavepoint', 'ends', 'commitsNothing'],
  ],
  [
    'rollback to savepoint a; savepoint b',
    ['rollsBackToSavepoint', 'writes', 'keepsBackend', 'ends'],
  ],
  ['select 1; savepoint a', ['writes', 'keepsBackend', 'isUserStatement']],
  [
    'begin isolation level repeatable read; savepoint a',
    ['isRepeatableRead', 'writes', 'keepsBackend'],
  ],
  ['begin; insert into accounts values (1); commit', ['writes', 'keepsBackend', 'isUserStatement']],
  ['-- name: Pay\nupdate accounts set cents = 0', ['writes', 'isUserStatement']],
  ['/* x */ select 1', ['isReadOnly', 'commitsNothing', 'isUserStatement']],
  ['select 1; -- and no more', ['isReadOnly', 'commitsNothing', 'isUserStatement']],
  ['(select 1) union (select 2)', ['commitsNothing', 'isUserStatement']],
  ["with x as (select 'delete') select * from x", ['isUserStatement']],
  ['do $$ begin perform 1; end $$', ['writes', 'keepsBackend', 'isUserStatement']],
  ["insert into notes values ('a; b')", ['writes', 'isUserStatement']],
  ['start transaction', ['begins', 'isControl', 'isUserStatement']],
  ['savepoint hf_1', ['isControl']],
  ['rollback to savepoint hf_1', ['rollsBackToSavepoint', 'ends', 'commitsNothing']],
  ['rollback', ['ends', 'commitsNothing']],
  ['commit', ['commits', 'ends']],
  ['insert into hf.inbox (scope, id) values ($1, $2)', ['claimsInboxKey', 'writes']],
  [
    'insert into hf.inbox (id) values ($1) on conflict (id) do update set status = 1',
    ['claimsInboxKey', 'writes'],
  ],
  ['insert into accounts values ($1)', ['writes', 'isUserStatement']],
  ['update accounts set cents = 0', ['writes', 'isUserStatement']],
  [
    'insert into sums select sum(cents) from accounts',
    ['writes', 'isUnsafeToReplay', 'isUserStatement'],
  ],
  ['insert into hf.outbox (id) select $1::text', ['writes']],
  ['select id from jobs for update skip locked', ['writes', 'commitsNothing', 'isUserStatement']],
  ['select id from jobs for key share', ['writes', 'commitsNothing', 'isUserStatement']],
  ['select cents from accounts', ['isReadOnly', 'commitsNothing', 'isUserStatement']],
  ['select cents from accounts for update', ['writes', 'commitsNothing', 'isUserStatement']],
  ['select setval($1, 1)', ['writes', 'commitsNothing', 'isUserStatement']],
  ['set transaction read only', ['isControl']],
  ['set local app.tenant = 1', ['isControl']],
  ['set session app.tenant = 1', ['isControl', 'changesSettings']],
  ['select pg_advisory_lock(1)', ['usesSessionLock', 'writes', 'keepsBackend', 'commitsNothing']],
  ['select hf.enqueue_jobs($1)', ['writes']],
  ['select hf.enqueue($1, input, 1) from todo', ['writes', 'isUnsafeToReplay']],
  ['select id from hf.outbox', ['isReadOnly', 'commitsNothing']],
]

test('statements are classified correctly on the first call and from the cache', () => {
  for (const [text, flags] of statements) {
    for (const info of [classifyStatement(text), classifyStatement(text)]) {
      const found = FLAGS.filter((flag) => info[flag])
      assert.deepEqual(found, flags, text)
    }
  }
})

test('the trace summary collapses whitespace and is truncated', () => {
  const { summary } = classifyStatement(`\n  select cents\n    from ${'a'.repeat(100)}`)

  assert.equal(summary, `select cents from ${'a'.repeat(52)}`)
})
