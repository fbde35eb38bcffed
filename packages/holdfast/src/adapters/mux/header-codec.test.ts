/**
 * Goal: a head says the same however it is read. Method: heads of many calls, encoded and decoded one behind
 * the other, because what one began with is kept for the next.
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

test('H1: what is decoded is what was encoded, whatever was read before', () => {
  fc.assert(
    fc.property(fc.array(head, { minLength: 2, maxLength: 6 }), (heads) => {
      for (const each of heads)
        assert.deepEqual(decodeRequestHead(encodeRequestHead(each) ?? ''), each)
    }),
    { seed: 5, numRuns: 500 },
  )
})

test('what a head may not hold is refused behind a beginning that is known, too', () => {
  const known = 'POST\n/a\nEorders'
  assert.equal(decodeRequestHead(`${known}\nG1`).headers['traceparent'], '1')

  for (const rest of ['\nG1\nG2', '\nG1\nEorders', '\nG1\n:x:\0', '\nG1\n:no'])
    assert.throws(() => decodeRequestHead(known + rest), { name: 'SessionFault' })
  const many = Array.from({ length: 99 }, (_, index) => `\n:x${index}:`).join('')
  assert.throws(() => decodeRequestHead(`${known}\nG1${many}`), { name: 'SessionFault' })
})
