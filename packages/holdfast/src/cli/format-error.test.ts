import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../errors/index.ts'
import type { Fact } from '../telemetry/index.ts'
import { factRecord, thrownText } from './format-error.ts'

function thrownIn(line: string, error: Error): Error {
  error.stack = `${error.name}: ${error.message}\n    at charge (file:///shop/payments/${line})`
  return error
}

const failed = (cause: unknown): HoldfastError =>
  new HoldfastError('HF_HANDLER_FAILED', { detail: 'the handler threw', cause })

test('a handler that threw is told by what it threw, and by the line', () => {
  const error = failed(thrownIn('service.ts:8:5', new TypeError('order is undefined')))

  assert.equal(thrownText(error), 'TypeError: order is undefined (payments/service.ts:8)')
})

test('what Holdfast itself names is told in its words', () => {
  const taken = thrownIn('service.ts:9:5', new Error('duplicate key'))
  const detail = 'duplicate key (23505)'
  const error = failed(new HoldfastError('HF_DB_STATEMENT_FAILED', { detail, cause: taken }))

  const text = thrownText(error)

  assert.equal(text, 'a statement failed: duplicate key (23505) (payments/service.ts:9)')
})

test('what is no error, says nothing or is its own cause is told, too', () => {
  const own = thrownIn('service.ts:1:1', new Error('it turns'))
  own.cause = own

  assert.equal(thrownText(failed('a string')).split(' (')[0], 'a string')
  assert.match(thrownText(failed(undefined)), /the handler threw/)
  assert.equal(thrownText(own), 'it turns (payments/service.ts:1)')
  assert.ok(JSON.stringify(factRecord(factOf(own))).length > 0)
})

test('the log has every cause with its stack', () => {
  const record = JSON.stringify(factRecord(factOf(failed(new TypeError('order is undefined')))))

  assert.match(record, /"cause":\{"name":"TypeError","message":"order is undefined","stack":"/)
})

function factOf(error: unknown): Fact {
  const code = 'HF_HANDLER_FAILED'
  return { fact: 'failed', service: 'payments', work: 'payments.charge', code, error, traceId: '0' }
}
