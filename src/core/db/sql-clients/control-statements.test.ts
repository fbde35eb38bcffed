import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasEnding, listControls } from './control-statements.ts'

test('control statements are found behind comments and in scripts', () => {
  const cases = {
    '/* a /* b */ */ ROLLBACK;': ['end'],
    '-- note\ncommit /* trace */': ['end'],
    'select 1 ; abort work': ['other', 'end'],
    'rollback and chain': ['end', 'begin'],
    'commit and no chain': ['end'],
    "prepare transaction 'a'": ['end'],
    'start transaction; savepoint a; rollback work to a': ['begin', 'savepoint', 'rollback to'],
  }

  for (const [text, expected] of Object.entries(cases))
    assert.deepEqual(listControls(text), expected, text)
})

test('the same words in literals, expressions and functions end nothing', () => {
  for (const text of [
    "select '; rollback'",
    'select case when true then 1 -- one\n end',
    'do $$ begin perform 1; end $$',
    'create function one() returns int begin atomic select 1; end',
    'prepare plan as select 1',
  ])
    assert.equal(hasEnding(text), false, text)
})

test('a value with many dashes, which Sequelize puts into the text, does not block the process', () => {
  assert.equal(hasEnding(`select '${'-'.repeat(5_000_000)}'`), false)
})
