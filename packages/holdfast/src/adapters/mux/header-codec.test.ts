/**
 * Tests that the decoder's prefix cache does not affect the result, by decoding many heads in
 * sequence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { decodeRequestHead, encodeRequestHead } from './header-codec.ts'

const value = fc.constantFrom('', 'a', 'b c', 'D', 'é', 'x:y')
const name = fc.constantFrom(
  'content-type',
  'holdfast-caller',
  'holdfast-call-id',
  'traceparent',
  'idempotency-key',
  'x-own',
  'd',
)
const head = fc.record(
  {
    method: fc.constantFrom('GET', 'POST'),
    path: fc.constantFrom('/a', '/a/b', '/D'),
    headers: fc.dictionary(name, value, { noNullPrototype: true }),
  },
  { noNullPrototype: true },
)

test('H1: a head round-trips regardless of which heads were decoded before it', () => {
  fc.assert(
    fc.property(fc.array(head, { minLength: 2, maxLength: 6 }), (heads) => {
      for (const each of heads)
        assert.deepEqual(decodeRequestHead(encodeRequestHead(each) ?? ''), each)
    }),
    { seed: 5, numRuns: 500 },
  )
})

test('invalid headers are rejected even after a cached prefix', () => {
  const prefix = 'POST\n/a\nEorders'
  assert.equal(decodeRequestHead(`${prefix}\nG1`).headers['traceparent'], '1')

  for (const rest of ['\nG1\nG2', '\nG1\nEorders', '\nG1\n:x:\0', '\nG1\n:no'])
    assert.throws(() => decodeRequestHead(prefix + rest), { name: 'ProtocolError' })
  const many = Array.from({ length: 99 }, (_, index) => `\n:x${index}:`).join('')
  assert.throws(() => decodeRequestHead(`${prefix}\nG1${many}`), { name: 'ProtocolError' })
})
