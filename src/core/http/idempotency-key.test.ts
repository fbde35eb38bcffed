import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isHoldfastError } from '../base/errors/error.ts'
import { deriveKey, readKey, validateKey, writeKey } from './idempotency-key.ts'

const visible = fc.string({
  unit: fc.integer({ min: 0x21, max: 0x7e }).map((code) => String.fromCodePoint(code)),
  minLength: 1,
  maxLength: 255,
})

test('every visible ASCII key round-trips through the header', async () => {
  await fc.assert(fc.property(visible, (key) => assert.equal(readKey(writeKey(key)), key)))
})

test('caller-keys-are-printable-ascii: a quoted key can have spaces, and a handler can pass it on', () => {
  for (const key of ['order 17', ' 17 ', 'a, b', 'a; b=1']) {
    assert.equal(readKey(`"${key}"`), key)
    assert.match(writeKey(validateKey(key)), /^"[\da-f]{64}"$/)
  }
})

test('the parameters of a quoted key are not part of it', () => {
  const values = [
    '1',
    '-1.5',
    '"x;\\" y"',
    'text/plain',
    ':YQ==:',
    '?0',
    '@1700000000',
    '%"%c3%a4"',
  ]
  for (const parameters of [';a', '; a;*b.c=1 ', ...values.map((value) => `;q=${value}`)])
    assert.equal(readKey(`"k"${parameters}`), 'k', parameters)
})

test('bare-keys-are-literal: a key without quotes is read as a whole', async () => {
  const bare = visible.filter((key) => !key.startsWith('"'))
  await fc.assert(
    fc.property(bare, (key) => assert.equal(readKey(key), key)),
    { examples: [['k;q=1'], ['007'], [':YQ==:'], ['%"k"']] },
  )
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
  const strings = ['"', '""', '"a', 'a b', '"a"b', '"a\\b"', '"a\tb"', 'ä', 'x'.repeat(256)]
  const parameters = ['"a";', '"a";Q=1', '"a";q=', '"a" ;q=1', '"a";q="b']
  const repeated = ['a, b', '"a", "b"', '"a";q=1, "b"']
  for (const text of [...strings, ...parameters, ...repeated]) {
    assert.throws(
      () => readKey(text),
      (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_INVALID'),
      text,
    )
  }
})
