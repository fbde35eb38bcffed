import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { canonicalJson, checkShape, isRepresentableAsJson, parseJson } from './json.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const deep = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels)

test('parsed-json-is-safe: 64 levels of nesting are accepted and 65 are rejected', () => {
  assert.doesNotThrow(() => parseJson(bytes(deep(64))))
  assert.throws(() => parseJson(bytes(deep(65))), /nests more than 64 levels/)
})

test('parsed-json-is-safe: the key __proto__ is rejected at any depth and when escaped', () => {
  for (const text of [
    '{"__proto__":1}',
    '[{"a":{"__proto__":{}}}]',
    String.raw`{"__proto\u005f_":1}`,
  ]) {
    assert.throws(() => parseJson(bytes(text)), /__proto__/)
  }
})

test('any other JSON document gives the same result as JSON.parse', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 10 }), (value) => {
      const text = JSON.stringify(value)
      fc.pre(!text.includes('__proto__'))

      assert.deepEqual(parseJson(bytes(text)), JSON.parse(text))
    }),
  )
})

test('canonical-json-ignores-key-order: the canonical form does not depend on the order of keys', async () => {
  const keys = fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 3 }))
  await fc.assert(
    fc.property(keys, (value) => {
      const reversed = Object.fromEntries(Object.entries(value).toReversed())

      assert.equal(canonicalJson(reversed), canonicalJson(value))
    }),
  )
})

test('canonical-json-ignores-key-order: different JSON values have different canonical forms', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 3 }), fc.jsonValue({ maxDepth: 3 }), (left, right) => {
      const isSame = canonicalJson(left) === canonicalJson(right)
      const parsed: unknown[] = [left, right].map((each) => JSON.parse(JSON.stringify(each)))

      assert.equal(isSame, equal(parsed[0], parsed[1]))
    }),
  )
})

function equal(left: unknown, right: unknown): boolean {
  try {
    assert.deepEqual(left, right)
    return true
  } catch {
    return false
  }
}

test('objects with toJSON and non-JSON numbers have distinct canonical forms', () => {
  const withToJson = ['a', 'b'].map((text) => ({ toJSON: () => text }))
  const values = [...withToJson, Number.NaN, Infinity, 1n, 1, {}, [], null]

  const forms = values.map(canonicalJson)

  assert.equal(new Set(forms).size, values.length)
  assert.ok(values.every(isRepresentableAsJson))
})

test('a value that JSON would lose is detected at any depth', () => {
  const unrepresentable = [
    new Map(),
    new Set([1]),
    new URLSearchParams('a=1'),
    new TextDecoder(),
    () => 1,
  ]

  for (const value of unrepresentable)
    assert.deepEqual([value, [value], { a: { b: value } }].map(isRepresentableAsJson), [
      false,
      false,
      false,
    ])
})

test('checking a million levels of nesting does not overflow the stack', () => {
  let value: unknown = 1
  for (let level = 0; level < 1_000_000; level += 1) value = { value }

  assert.throws(() => checkShape(value), /nests more than 64 levels/)
})
