import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeResult, encodeResult } from './values.ts'

// oxlint-disable-next-line no-restricted-globals -- A fixed time reads no clock.
const date = new Date(5)

const roundTrip = (value: unknown): unknown => decodeResult(encodeResult(value, 'the result'))

test('a result keeps what JSON would change', () => {
  const values = [undefined, null, '', '\0', date, 2n ** 70n, NaN, -Infinity, [undefined, 1]]

  for (const value of [...values, { nested: [values] }]) assert.deepEqual(roundTrip(value), value)
})

test('data that looks like a tag comes back unchanged', () => {
  const value = { '~date': 'x', '~~bigint': { '~undefined': date }, text: '"~number' }

  assert.deepEqual(roundTrip(value), value)
})

test('an instance is stored as its fields, or as its `toJSON`', () => {
  class Money {
    cents = 5
  }

  assert.deepEqual(roundTrip([new Money(), new URL('https://a.test/')]), [
    { cents: 5 },
    'https://a.test/',
  ])
})

test('a result whose JSON would be incomplete, endless or too large is rejected', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  for (const [value, message] of [
    [{ found: new Map([[1, 2]]) }, /an instance of Map/],
    [new Response('a'), /an instance of _?Response/],
    [[Promise.resolve()], /an instance of Promise/],
    [cycle, /circular/],
    ['é'.repeat(512 * 1024), /more than 1048576 bytes/],
  ] as const)
    assert.throws(() => encodeResult(value, 'the result'), { code: 'HF_WORKFLOW_INVALID', message })
})
