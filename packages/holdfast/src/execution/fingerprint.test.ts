import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fingerprint, isOneInput } from './fingerprint.ts'

const order = { id: '7', cents: 5 }

test('F1: what was sent alike is one input, whatever a later schema makes of it', () => {
  const before = fingerprint(order, order)
  const after = fingerprint(order, { ...order, currency: 'EUR' })
  const later = fingerprint(order, { ...order, currency: 'EUR', at: 2 })

  assert.ok(isOneInput(before, after) && isOneInput(after, before) && isOneInput(after, later))
})

test('F1: what is read alike is one input, however it was written', () => {
  const read = { id: 7 }
  const [text, number, late] = [
    fingerprint({ id: '7' }, read),
    fingerprint({ id: 7 }, read),
    fingerprint({ id: ' 7', sentAt: 1 }, read),
  ]

  assert.ok(isOneInput(text, number) && isOneInput(number, late) && isOneInput(late, text))
})

test('F2: another input is another, also where a schema hides both in a class', () => {
  const hidden = new Map([['id', 7]])

  assert.equal(isOneInput(fingerprint(1, hidden), fingerprint(2, hidden)), false)
  assert.equal(isOneInput(fingerprint(1, { a: 1 }), fingerprint(2, { a: 2 })), false)
  assert.equal(isOneInput(fingerprint(1, 1), undefined), false)
  assert.equal(isOneInput(undefined, undefined), true)
})
