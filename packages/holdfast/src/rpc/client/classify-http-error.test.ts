/**
 * Goal: the error of any usual client says what its answer said. Method: errors as clients make them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ofOneRequest } from './classify-http-error.ts'

test('of one request a status and a connection that was never made are read, and nothing else', () => {
  const read: readonly [unknown, string][] = [
    [Object.assign(new Error(), { status: 429 }), 'throttled'],
    [Object.assign(new Error(), { statusCode: 503 }), 'busy'],
    [Object.assign(new Error(), { response: { status: 404 } }), 'denied'],
    [Object.assign(new Error(), { status: 409 }), 'conflict'],
    [Object.assign(new Error(), { status: 500 }), 'unknown'],
    [new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } }), 'unsent'],
    [Object.assign(new Error(), { code: 'ECONNRESET' }), 'unknown'],
    ['a string', 'unknown'],
    [undefined, 'unknown'],
  ]
  for (const [error, word] of read) assert.equal(ofOneRequest(error).means, word)
})

test('of one request the hints in its headers are read, wherever a client put them', () => {
  const texts = { 'Retry-After': '2', 'x-envoy-ratelimited': 'true' }
  const headers = { ...texts, 'set-cookie': ['a', 'b'] }
  const errors = [
    { status: 429, headers },
    { statusCode: 429, response: { headers } },
    { response: { status: 429, headers: new Headers(texts) } },
  ]

  for (const error of errors)
    assert.deepEqual(ofOneRequest(error), {
      means: 'throttled',
      advice: 'never',
      retryAfterMs: 2_000,
    })
  assert.equal(ofOneRequest({ status: 429, headers: ['retry-after', '2'] }).retryAfterMs, undefined)
})
