import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import type { Schema } from '../schema.ts'
import { parseTimestamp } from '../../base/world/timestamp.ts'
import { decodeTextFields } from './text-fields.ts'
import { validate } from './validate.ts'

async function parse(schema: Schema, query: string): Promise<unknown> {
  const params = new URLSearchParams(query)
  const texts = new Map([...params.keys()].map((name) => [name, { values: params.getAll(name) }]))
  const result = await validate(schema, decodeTextFields(schema, texts, {}))
  return result.issues === undefined ? result.value : 'invalid'
}

const schemas: Readonly<Record<string, Schema>> = {
  Zod: z
    .object({
      n: z.int().min(-9),
      b: z.boolean(),
      s: z.string(),
      d: z.date(),
      list: z.array(z.number()),
      size: z.literal([10, 20]),
      limit: z.union([z.number(), z.literal('all')]),
    })
    .partial(),
  Valibot: v.partial(
    v.object({
      n: v.pipe(v.number(), v.integer()),
      b: v.boolean(),
      s: v.string(),
      d: v.date(),
      list: v.array(v.number()),
      size: v.picklist([10, 20]),
      limit: v.union([v.number(), v.literal('all')]),
    }),
  ),
  ArkType: type({
    n: 'number.integer',
    b: 'boolean',
    s: 'string',
    d: 'Date',
    list: 'number[]',
    size: '10 | 20',
    limit: "number | 'all'",
  }).partial(),
}

const cases: Readonly<Record<string, unknown>> = {
  'n=-7&b=true&s=007': { n: -7, b: true, s: '007' },
  'n=0&b=false&s=true': { n: 0, b: false, s: 'true' },
  'list=1&size=20&limit=all': { list: [1], size: 20, limit: 'all' },
  'list=1&list=2.5&limit=0': { list: [1, 2.5], limit: 0 },
  'd=2026-03-01T01:00:00%2B01:00': { d: parseTimestamp('2026-03-01T00:00:00Z') },
  'd=2026-03-01': { d: parseTimestamp('2026-03-01T00:00:00Z') },
}
const invalid = [
  'n=',
  'n=0x10',
  'n=9007199254740993',
  'n=1&n=2',
  'limit=1e999',
  'b=no',
  'b=',
  'size=15',
  'd=2026-02-30',
  'd=2026-13-01',
  'd=2026-03-01T10:00',
  'list=1,2',
]

for (const [library, schema] of Object.entries(schemas)) {
  test(`${library}: text is decoded into the declared types, or rejected`, async () => {
    const parsed = await Promise.all(Object.keys(cases).map((query) => parse(schema, query)))
    const rejected = await Promise.all(
      invalid.map(async (query) => [query, await parse(schema, query)]),
    )

    assert.deepEqual(parsed, Object.values(cases))
    assert.deepEqual(
      rejected,
      invalid.map((query) => [query, 'invalid']),
    )
  })
}

test('the option of a union decides the type of a field', async () => {
  const schema = z.discriminatedUnion('by', [
    z.object({ by: z.literal('id'), value: z.number() }),
    z.object({ by: z.literal('name'), value: z.string() }),
  ])

  assert.deepEqual(await parse(schema, 'by=id&value=7'), { by: 'id', value: 7 })
  assert.deepEqual(await parse(schema, 'by=name&value=7'), { by: 'name', value: '7' })
})

test('a schema that converts text itself still receives text', async () => {
  const schema = z.object({
    tags: z.preprocess((text) => String(text).split(','), z.array(z.string())),
    flag: z.stringbool(),
    page: z.number().catch(1),
    coerced: z.coerce.boolean(),
  })

  assert.deepEqual(await parse(schema, 'tags=a,b&flag=yes&page=3&coerced=false'), {
    tags: ['a', 'b'],
    flag: true,
    page: 3,
    coerced: false,
  })
})
