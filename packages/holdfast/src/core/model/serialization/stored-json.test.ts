import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { type } from 'arktype'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { toDate } from '../../base/world/timestamp.ts'
import { jobValues } from '../../jobs/values.ts'
import type { Schema } from '../schema.ts'
import { unchecked } from '../unchecked.ts'

const UNTYPED = unchecked()
const at = toDate(5)
const opaque = (schema: Schema): Schema => ({ '~standard': schema['~standard'] })

const write = async (schema: Schema, value: unknown): Promise<string | null> =>
  (await jobValues.serializeBounded(schema, value, 'it')).text ?? null
const read = (schema: Schema, text: string | null): Promise<unknown> =>
  jobValues.parseStored(schema, { version: 1, upcast: {} }, text, 1, 'it')
const store = async (value: unknown, writer: Schema = UNTYPED, reader = writer): Promise<unknown> =>
  read(reader, await write(writer, value))

class Entity {
  id = 7n
  at = at
  onSave = (): void => {}
  get label(): string {
    return `#${this.id}`
  }
}

class Decimal {
  digits = [1, 5]
  toJSON(): string {
    return this.digits.join('.')
  }
}

class Money {
  readonly #cents = 1
  format(): string {
    return String(this.#cents)
  }
}

class Secret {
  readonly #value = 1
  get value(): number {
    return this.#value
  }
}

for (const [library, schema] of Object.entries({
  'no schema': UNTYPED,
  'Zod 4': z.object({ data: z.any() }),
  'a union': z.union([z.object({ data: z.null() }), z.object({ data: z.unknown() })]),
  'a record': z.record(z.string(), z.unknown()),
  'Zod 3': z3.object({ data: z3.unknown() }),
  Valibot: v.object({ data: v.any() }),
  ArkType: type({ data: 'unknown' }),
  'another library': opaque(z.object({ data: z.any() })),
}))
  test(`untyped values arrive as plain data with ${library}`, async () => {
    const error = Object.assign(new TypeError('no', { cause: at }), { code: 1, stack: 'here' })
    const same = [at, -12n, NaN, -Infinity, undefined, '\0\uD83D', JSON.parse('{"__proto__":{}}')]
    for (const [data, expected] of [
      [same, same],
      [new Entity(), { id: 7n, at }],
      [new Decimal(), '1.5'],
      [new URL('https://a.test/'), 'https://a.test/'],
      [Buffer.from([1]), { type: 'Buffer', data: [1] }],
      [error, { name: 'TypeError', message: 'no', stack: 'here', cause: at, code: 1 }],
      [runInNewContext('({ list: [new Date(5)], absent: undefined })'), { list: [at] }],
    ])
      assert.deepEqual(await store({ data }, schema), { data: expected })
  })

test('an invalid date, an absent input, a declared bigint and an instance as a record are stored', async () => {
  assert.equal(Object(await store(toDate(NaN))).getTime(), NaN)
  assert.equal(await store(undefined), undefined)
  for (const schema of [z.object({ id: z.bigint(), at: z.date() }), z.record(z.string(), z.any())])
    assert.deepEqual(await store(new Entity(), schema), { id: 7n, at })
})

test('a getter that a loose object declares is stored', async () => {
  const schema = z.looseObject({ label: z.string().default('') })

  assert.deepEqual(await store(new Entity(), schema), { id: 7n, at, label: '#7' })
})

test('a value whose content would be lost is rejected with its path', async () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  await assert.rejects(store(toDate), /is a function/)
  const containers = [new Set([1]), runInNewContext('new Map()'), new Uint8Array(1), new Headers()]
  for (const item of [...containers, /a/, Promise.resolve(), new Secret(), new Money(), cycle])
    await assert.rejects(store({ list: [item] }), /list\.0.*(would lose its content|circular)/)
})

test('the depth and the expansion of shared references are bounded', async () => {
  for (const levels of [40, 10_000]) {
    const value = Array.from({ length: levels }).reduce((inner) => [inner, inner], 0)
    await assert.rejects(store(value), /more than 1000000 values or 500 levels/)
  }
})

test('payloads-cannot-imitate-marks: JSON is stored as it is, and is read unchanged even if it imitates a mark', async () => {
  const imitation = fc.constantFrom(
    '12',
    'NaN',
    'undefined',
    at.toISOString(),
    '1\\u0032',
    '"1\\u0032"',
    '~date',
  )
  const json = fc.array(fc.oneof(fc.jsonValue(), imitation, fc.dictionary(imitation, imitation)))
  await fc.assert(
    fc.property(json, async (generated) => {
      const text = JSON.stringify(generated)
      const value: unknown = JSON.parse(text)
      assert.equal(await write(z.any(), value), text)
      assert.deepEqual(await read(z.any(), text), value)
      assert.deepEqual(await store([value, 1n]), [value, 1n])
    }),
  )
})

test('marks-preserve-the-structure: a reader that ignores marks gets a date and a bigint as strings', async () => {
  for (const schema of [UNTYPED, z.object({ at: z.date(), id: z.any() })])
    assert.deepEqual(JSON.parse((await write(schema, { at, id: 7n })) ?? ''), {
      at: at.toISOString(),
      id: '7',
    })
})

test('a deploy can add or remove a schema while a value waits', async () => {
  const value = { at, text: at.toISOString(), id: 7n }
  const typed = z.object({ at: z.date(), text: z.string(), id: z.bigint() })

  assert.deepEqual(await store(value, UNTYPED, typed), value)
  assert.deepEqual(await store(value, typed, UNTYPED), value)
  assert.deepEqual(await store(at, z.coerce.date(), UNTYPED), at)
  assert.equal(await store(at, UNTYPED, z.iso.datetime()), value.text)
  await assert.rejects(store(NaN, UNTYPED, z.string()), /does not match its schema/)
})

test('an upcaster gets a declared date as a timestamp, and an untyped one as a Date', async () => {
  const text = await write(z.tuple([z.date(), z.any()]), [at, at])
  const current = { version: 2, upcast: { 1: (old: unknown) => ({ old }) } }

  assert.deepEqual(await jobValues.parseStored(z.object({ old: z.any() }), current, text, 1, ''), {
    old: [at.toISOString(), at],
  })
})

test('another library gets a date in the form that it expects, without undeclared fields', async () => {
  const value = { at, secret: 1 }

  assert.deepEqual(await store(value, opaque(z.object({ at: z.date() })), UNTYPED), { at })
  assert.deepEqual(await store(value, opaque(z.object({ at: z.string() }))), {
    at: at.toISOString(),
  })
})
