import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../base/errors/error.ts'
import { databaseError, isServerError, isConnectionLost } from './sqlstate.ts'

const driverError = (code: string, fields: object = {}): Error =>
  Object.assign(new Error('driver message with secret hunter2'), { code, ...fields })

for (const [code, expected] of [
  ['57014', 'HF_DB_TIMEOUT'],
  ['55P03', 'HF_DB_LOCK_TIMEOUT'],
  ['40001', 'HF_DB_CONFLICT'],
  ['40P01', 'HF_DB_CONFLICT'],
  ['25006', 'HF_DB_READ_ONLY'],
  ['53100', 'HF_DB_FULL'],
  ['ENOSPC', 'HF_DB_FULL'],
  ['08006', 'HF_DB_UNREACHABLE'],
  ['57P03', 'HF_DB_UNREACHABLE'],
  ['28P01', 'HF_DB_UNREACHABLE'],
  ['3D000', 'HF_DB_UNREACHABLE'],
  ['ECONNREFUSED', 'HF_DB_UNREACHABLE'],
  ['EPIPE', 'HF_DB_UNREACHABLE'],
  ['22P02', 'HF_DB_STATEMENT_FAILED'],
  ['XX000', 'HF_DB_STATEMENT_FAILED'],
  ['', 'HF_DB_STATEMENT_FAILED'],
] as const) {
  test(`one-code-per-database-error: '${code}' maps to ${expected}, with effect none and without the driver's message`, () => {
    const failure = databaseError(driverError(code))

    assert.equal(failure.code, expected)
    assert.equal(failure.effect, 'none')
    assert.ok(!failure.message.includes('hunter2'))
  })
}

test('database-messages-omit-parameters: a constraint violation reports the constraint but not the offending value', () => {
  const error = Object.assign(
    new Error('duplicate key value violates unique constraint "orders_pkey"'),
    {
      code: '23505',
      constraint: 'orders_pkey',
      table: 'orders',
      detail: 'Key (id)=(hunter2) exists',
    },
  )

  const failure = databaseError(error)

  assert.match(failure.message, /orders_pkey/)
  assert.ok(!JSON.stringify(failure).includes('hunter2'))
  assert.deepEqual(failure.data, {
    sqlState: '23505',
    constraint: 'orders_pkey',
    table: 'orders',
  })
})

test('a HoldfastError is returned unchanged', () => {
  const original = new HoldfastError('HF_DB_FULL', { detail: 'full' })

  assert.equal(databaseError(original), original)
})

test('an error is never both a lost connection and a server error', () => {
  for (const code of ['08006', '57P01', 'ECONNRESET', '23505', '40001', '', 'ENOENT']) {
    const error = driverError(code)
    assert.ok(!(isConnectionLost(error) && isServerError(error)), code)
  }
  assert.ok(isServerError(driverError('23505')))
  assert.ok(isConnectionLost(driverError('57P01')))
})

test("the outage of a foreign server is not described as the loss of the service's connection", () => {
  const { detail } = databaseError(driverError('08001', { routine: 'connect_pg_server' }))

  assert.match(detail, /foreign server/)
  assert.match(databaseError(driverError('08006')).detail, /connection was lost/)
})
