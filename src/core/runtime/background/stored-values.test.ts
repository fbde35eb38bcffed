import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeError } from './stored-values.ts'

test('a stored error includes the errors that it combines, redacted', () => {
  const body = new AggregateError([new Error('redis://:a/b@cache is down'), 'no backup'], 'all')

  assert.equal(
    describeError(new SuppressedError(new Error('close failed'), body, 'both')),
    'SuppressedError: both [AggregateError: all [Error: redis://:[redacted]@cache is down; no backup]; Error: close failed]',
  )
})

test('an error that contains itself has a bounded description', () => {
  const error = new AggregateError([], 'loop')
  error.errors = Array.from({ length: 1_000 }, () => error)

  assert.equal(describeError(error).length, 500)
})
