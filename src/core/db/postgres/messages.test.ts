import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serialize } from 'pg-protocol'
import { messages, type WireValue } from './messages.ts'

const TEXTS = ['', 'a', 'é', '\u0080', '\u007F', '日本', '😀', '\uD800', 'a\0b', 'x'.repeat(70_000)]

const assertSame = (actual: string, expected: Buffer): void =>
  assert.equal(actual, expected.toString('latin1'))

test('parameters are encoded byte for byte as the driver encodes them', () => {
  const allBytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
  const mixed: WireValue[] = [...TEXTS, null, allBytes, allBytes.subarray(7, 9), Buffer.alloc(0)]
  const many = Array.from({ length: 65_535 }, (_, n) => String(n))

  for (const values of [[], mixed, many, [Buffer.alloc(2 ** 24 + 1)]])
    for (const statement of ['', 'hf_1'])
      assertSame(messages.bind(statement, values), serialize.bind({ statement, values }))
})

test('the other messages are encoded as the driver encodes them', () => {
  const name = 'hf_1'

  for (const text of TEXTS) assertSame(messages.parse(name, text), serialize.parse({ name, text }))
  assertSame(messages.describeStatement(name), serialize.describe({ type: 'S', name }))
  assertSame(messages.close(name), serialize.close({ type: 'S', name }))
  assertSame(messages.copyFail('no'), serialize.copyFail('no'))
  assertSame(messages.describePortal, serialize.describe({ type: 'P' }))
  assertSame(messages.execute, serialize.execute())
  assertSame(messages.sync, serialize.sync())
})
