import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deriveIdempotencyKey, deriveKey } from './idempotency-key.ts'

const KEY = '0199c82c-c000-7000-8000-000000000001'

test('derived-keys-never-change: a further key is a UUID that every release derives alike', () => {
  assert.equal(deriveIdempotencyKey(KEY, 'refund'), '679fb9a5-5c65-8481-8823-0be716dae459')
  assert.equal(deriveIdempotencyKey(KEY, 'item', 7), deriveIdempotencyKey(KEY, 'item', '7'))
  assert.equal(deriveIdempotencyKey(KEY, 'item', 7n), deriveIdempotencyKey(KEY, 'item', '7'))
})

test('further keys differ from each other, and from the keys of compensations and repaired steps', () => {
  const further = [
    deriveIdempotencyKey(KEY, 'compensate'),
    deriveIdempotencyKey(KEY, 1),
    deriveIdempotencyKey(KEY, 1, 23),
    deriveIdempotencyKey(KEY, 12, 3),
    deriveIdempotencyKey(KEY.replace(/1$/, '2'), 1),
  ]
  const all = [KEY, deriveKey(KEY, 'compensate'), deriveKey(KEY, 1), ...further]

  assert.equal(new Set(all).size, all.length)
})

test('a missing key or name is refused, because different calls would share the result', () => {
  const names = [[], [undefined], [null], [''], [Number.NaN], [{ id: 1 }], ['item', undefined]]
  const calls = [[undefined, 'refund'], ['', 'refund'], ...names.map((each) => [KEY, each].flat())]

  for (const args of calls)
    assert.throws(() => Reflect.apply(deriveIdempotencyKey, undefined, args), {
      code: 'HF_DECLARATION_INVALID',
    })
})
