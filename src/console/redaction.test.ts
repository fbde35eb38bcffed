import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keepCode, type Mask, redact, REDACTED } from './redaction.ts'

test('a field without a decision does not compile, and is hidden unless it is a number or a boolean', () => {
  const value = { id: 'a', count: 2, text: 'secret', list: [1], object: { secret: 1 } }
  // @ts-expect-error Three fields need a decision.
  const mask: Mask<typeof value> = { id: 'show' }

  assert.deepEqual(redact(value, mask), {
    id: 'a',
    count: 2,
    text: REDACTED,
    list: [],
    object: null,
  })
})

test('a hidden number is removed, and `show` does not open an object', () => {
  assert.deepEqual(redact([{ result: 7, id: { a: 'b' } }], { result: 'hide', id: 'show' }), [
    { result: null, id: null },
  ])
})

test("only one of Holdfast's own codes remains of an error text", () => {
  assert.equal(keepCode('HF_SECRET was refused. HF_DB_TIMEOUT: secret'), 'HF_DB_TIMEOUT')
  assert.equal(keepCode('HF_SECRET'), REDACTED)
})
