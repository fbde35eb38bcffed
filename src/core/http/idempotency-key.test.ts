import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isHoldfastError } from '../base/errors/error.ts'
import { deriveKey, readKey, writeKey } from './idempotency-key.ts'

const visible = fc.string({
  unit: fc.integer({ min: 0x21, max: 0x7e }).map((code) => String.fromCodePoint(code)),
  minLength: 1,
  maxLength: 255,
})

test('caller-keys-are-visible-ascii: every visible ASCII key round-trips through the header', async () => {
  await fc.assert(fc.property(visible, (key) => assert.equal(readKey(writeKey(key)), key)))
})

test('a derived key that is not valid in a header is encoded deterministically', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme', minLength: 1, maxLength: 60 }), (key) => {
      assert.equal(writeKey(key), writeKey(key))
      assert.doesNotThrow(() => readKey(writeKey(key)))
    }),
  )
  assert.notEqual(writeKey('jürgen'), writeKey('jörgen'))
})

test('keys-are-safe-to-store: a derived key is validated before it is stored', () => {
  assert.equal(
    deriveKey(() => 'Zoë 17', {}),
    'Zoë 17',
  )
  for (const wrong of ['', 'x'.repeat(256), 'a\0b', 'a\nb', '\ud800', 7, undefined]) {
    // The key function is typed to return a string, but it can return anything at run time.
    const rule = (): string => wrong as string

    assert.throws(
      () => deriveKey(rule, {}),
      (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_INVALID'),
    )
  }
})

test('an absent key is reported as missing, and a malformed key as invalid', () => {
  assert.throws(
    () => readKey(undefined),
    (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_MISSING'),
  )
  for (const text of ['"', '""', '"a', 'a b', '"a"b', '"a";q=1', '"a\\b"', 'ä', 'x'.repeat(256)]) {
    assert.throws(
      () => readKey(text),
      (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_INVALID'),
      text,
    )
  }
})
