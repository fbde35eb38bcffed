import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SessionSettings, withoutTimeouts } from './session-settings.ts'

function record(settings: SessionSettings, text: string): string | undefined {
  return settings.record({ text, params: [] })
}

test('a timeout is renamed where it is set, and not in a column or in data', () => {
  for (const text of [
    'begin; set local @lock_timeout = 5',
    `select 1 for update; reset @statement_timeout`,
    `select set_config('@lock_timeout', '1s', true)`,
    `do $$ begin execute 'set @lock_timeout = ''1s'''; end $$`,
    'create function f() returns int set @lock_timeout = 1 return 1',
    'update job set lock_timeout = $1',
    'insert into job values (1) on conflict (id) do update set lock_timeout = 1',
    `select 'set statement_timeout first'`,
  ])
    assert.equal(withoutTimeouts(text.replace('@', '')), text.replace('@', 'simulated.'))
})

test('a rollback to a savepoint undoes only the timeouts that were set after it', () => {
  const settings = new SessionSettings()

  for (const text of [
    'set local lock_timeout = 7',
    'savepoint a',
    'set local lock_timeout = 9',
    'rollback to savepoint a',
  ])
    record(settings, text)

  assert.equal(settings.readMs('lock_timeout'), 7)
})

test('a timeout whose value cannot be read is named', () => {
  const settings = new SessionSettings()

  assert.equal(record(settings, `set lock_timeout = '5 seconds'`), 'lock_timeout')
  assert.equal(record(settings, `select set_config('lock_timeout', f(), true)`), 'lock_timeout')
  assert.equal(record(settings, `select set_config('lock_timeout', 100::text, true)`), undefined)
  assert.equal(settings.readMs('lock_timeout'), 100)
})
