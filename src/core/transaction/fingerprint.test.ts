import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fingerprint, isSameInput } from './fingerprint.ts'

const order = { id: '7', cents: 5 }

test('raw-or-parsed-inputs-match: identical raw inputs match, even if a newer schema parses them differently', () => {
  const before = fingerprint(order, order)
  const after = fingerprint(order, { ...order, currency: 'EUR' })
  const later = fingerprint(order, { ...order, currency: 'EUR', at: 2 })

  assert.ok(isSameInput(before, after) && isSameInput(after, before) && isSameInput(after, later))
})

test('raw-or-parsed-inputs-match: different raw inputs match if they parse to the same value', () => {
  const parsed = { id: 7 }
  const [text, number, late] = [
    fingerprint({ id: '7' }, parsed),
    fingerprint({ id: 7 }, parsed),
    fingerprint({ id: ' 7', sentAt: 1 }, parsed),
  ]

  assert.ok(isSameInput(text, number) && isSameInput(number, late) && isSameInput(late, text))
})

test('unrepresentable-inputs-compare-raw: different inputs do not match, even if the schema parses both into class instances', () => {
  const hidden = new Map([['id', 7]])

  assert.equal(isSameInput(fingerprint(1, hidden), fingerprint(2, hidden)), false)
  assert.equal(isSameInput(fingerprint(1, { a: 1 }), fingerprint(2, { a: 2 })), false)
  assert.equal(isSameInput(fingerprint(1, 1), undefined), false)
  assert.equal(isSameInput(undefined, undefined), true)
})
