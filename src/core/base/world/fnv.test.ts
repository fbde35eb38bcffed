import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fnv1aBytes, fnv1aString } from './fnv.ts'

test('ASCII input matches the published FNV-1a test vectors', () => {
  const vectors = { '': 0x811c9dc5, a: 0xe40c292c, foobar: 0xbf9cf968 }

  for (const [text, expected] of Object.entries(vectors)) {
    assert.equal(fnv1aString(text), expected)
    assert.equal(fnv1aBytes(new TextEncoder().encode(text)), expected)
  }
})

test('strings are hashed by UTF-16 code unit and bytes by byte', () => {
  const text = 'größe-€😀'

  assert.equal(fnv1aString(text), 0x13f38a2e)
  assert.equal(fnv1aBytes(new TextEncoder().encode(text)), 0x63d21282)
})
