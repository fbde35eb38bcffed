/**
 * Tests `classifyHttpError` with errors shaped like those of common HTTP clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { classifyHttpError } from './classify-http-error.ts'

test('an error is classified by its status or as a failure to connect, and is otherwise unknown', () => {
  const cases: readonly [unknown, string][] = [
    [Object.assign(new Error(), { status: 429 }), 'throttled'],
    [Object.assign(new Error(), { statusCode: 503 }), 'unavailable'],
    [Object.assign(new Error(), { statusCode: 503, headers: { 'Retry-After': '1' } }), 'busy'],
    [Object.assign(new Error(), { response: { status: 404 } }), 'denied'],
    [Object.assign(new Error(), { status: 409 }), 'conflict'],
    [Object.assign(new Error(), { status: 500 }), 'unknown'],
    [new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } }), 'not-sent'],
    [Object.assign(new Error(), { code: 'EHOSTUNREACH', syscall: 'connect' }), 'not-sent'],
    [new TypeError('failed', { cause: { code: 'EHOSTUNREACH', syscall: 'read' } }), 'unknown'],
    [Object.assign(new Error(), { code: 'ECONNRESET' }), 'unknown'],
    ['a string', 'unknown'],
    [undefined, 'unknown'],
  ]
  for (const [error, expected] of cases) assert.equal(classifyHttpError(error).kind, expected)
})

test('retry hints are read from the headers, wherever the client stores them', () => {
  const stringHeaders = { 'Retry-After': '2', 'x-envoy-ratelimited': 'true' }
  const headers = { ...stringHeaders, 'set-cookie': ['a', 'b'] }
  const errors = [
    { status: 429, headers },
    { statusCode: 429, response: { headers } },
    { response: { status: 429, headers: new Headers(stringHeaders) } },
  ]

  for (const error of errors)
    assert.deepEqual(classifyHttpError(error), {
      kind: 'throttled',
      retryHint: 'never',
      retryAfterMs: 2_000,
    })
  assert.equal(
    classifyHttpError({ status: 429, headers: ['retry-after', '2'] }).retryAfterMs,
    undefined,
  )
})
