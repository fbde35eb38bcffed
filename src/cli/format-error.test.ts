import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../core/base/errors/error.ts'
import type { TelemetryEvent } from '../core/telemetry/events.ts'
import { toLogRecord, formatError } from './format-error.ts'

function withStack(line: string, error: Error): Error {
  error.stack = `${error.name}: ${error.message}\n    at charge (file:///shop/payments/${line})`
  return error
}

const handlerFailure = (cause: unknown): HoldfastError =>
  new HoldfastError('HF_HANDLER_FAILED', { detail: 'the handler threw', cause })

test('a handler failure shows the thrown error and its location', () => {
  const error = handlerFailure(withStack('service.ts:8:5', new TypeError('order is undefined')))

  assert.equal(formatError(error), 'TypeError: order is undefined (payments/service.ts:8)')
})

test('a Holdfast error is shown with its own message', () => {
  const duplicate = withStack('service.ts:9:5', new Error('duplicate key'))
  const detail = 'duplicate key (23505)'
  const error = handlerFailure(
    new HoldfastError('HF_DB_STATEMENT_FAILED', { detail, cause: duplicate }),
  )

  const text = formatError(error)

  assert.equal(text, 'a database statement failed: duplicate key (23505) (payments/service.ts:9)')
})

test('a non-error value, a missing cause and a circular cause are all formatted', () => {
  const circular = withStack('service.ts:1:1', new Error('circular'))
  circular.cause = circular

  assert.equal(formatError(handlerFailure('a string')).split(' (')[0], 'a string')
  assert.match(formatError(handlerFailure(undefined)), /the handler threw/)
  assert.equal(formatError(circular), 'circular (payments/service.ts:1)')
  assert.ok(JSON.stringify(toLogRecord(errorEvent(circular))).length > 0)
})

test('the log record contains every cause with its stack', () => {
  const record = JSON.stringify(
    toLogRecord(errorEvent(handlerFailure(new TypeError('order is undefined')))),
  )

  assert.match(record, /"cause":\{"name":"TypeError","message":"order is undefined","stack":"/)
})

function errorEvent(error: unknown): TelemetryEvent {
  const code = 'HF_HANDLER_FAILED'
  return {
    type: 'error',
    service: 'payments',
    operation: 'payments.charge',
    code,
    error,
    traceId: '0',
  }
}
