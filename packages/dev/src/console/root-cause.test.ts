import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeRootCause } from './root-cause.ts'
import { addLogs, searchLogs } from './store/logs.ts'
import { Storage } from './store/storage.ts'

const FRAMEWORK = '    at run (file:///srv/node_modules/holdfast/dist/rpc/execute.js:238:40)'
const USER = `${FRAMEWORK}\n    at estimate (file:///srv/app/system.ts:34:67)`
const wrap = (code: string, message: string, cause: object) => ({
  error: { type: 'HoldfastError', code, message, stack: FRAMEWORK, cause },
})
const BUG = wrap('HF_HANDLER_FAILED', 'the handler threw', {
  type: 'TypeError',
  message: 'no minutes',
  stack: USER,
})

test('the root cause is the error that the handler threw, with its line', () => {
  assert.equal(describeRootCause(BUG), 'TypeError: no minutes (app/system.ts:34)')
})

test('a database error is described by its wrapper, and never located in a package', () => {
  const driver = {
    type: 'error',
    message: '[withheld]',
    stack: '    at /srv/node_modules/pg/client.js:6:1',
  }

  assert.equal(
    describeRootCause(wrap('HF_DB_STATEMENT_FAILED', 'violates volume_positive', driver)),
    'HF_DB_STATEMENT_FAILED: violates volume_positive',
  )
})

test('fields without an error have no root cause', () => {
  assert.equal(
    describeRootCause({ error: 'text', none: null, order: { type: 'a', message: 'b' } }),
    null,
  )
})

test('a line that is too long to store keeps its root cause', () => {
  const storage = new Storage(':memory:')
  const fields = { padding: 'x'.repeat(9_000), ...BUG }

  addLogs(storage, [{ timeMs: 1, level: 'error', service: 'lab', message: 'failed', fields }])

  assert.equal(searchLogs(storage, {}).items[0]?.rootCause, describeRootCause(BUG))
})
