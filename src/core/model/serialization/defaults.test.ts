import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { toDate } from '../../base/world/timestamp.ts'
import type { Schema } from '../schema.ts'
import { readStored, serialize, serializeWork } from './serialize.ts'
import { validate } from './validate.ts'

let count = 0
const next = (): number => (count += 1)
const negate = (n: number): number => -n
const wrap = (value: unknown): object => ({ value })

/** Asserts that a reader gets the value from which the sender derives keys, and returns that value. */
async function store(
  schema: Schema,
  value: unknown,
  to: 'stored' | 'event' = 'stored',
): Promise<unknown> {
  const result = await serializeWork(schema, value, to)
  assert.ok(result.issues === undefined, JSON.stringify(result.issues))
  const read = await validate(schema, readStored(schema, result.text ?? 'null'))
  assert.deepEqual(read.issues ?? read.value, result.parsed)
  assert.partialDeepStrictEqual(await serialize(schema, value, to), { text: result.passedText })
  return result.parsed
}

const FIELDS: readonly z.ZodType[] = [
  z.int().default(next),
  z.int().default(next).transform(negate),
  z.int().default(next).optional(),
  z.int().transform(negate).prefault(next),
  z.date().default(() => toDate(next())),
  z.object({ n: z.int().default(next) }).prefault({}),
]

const CONTAINERS: readonly ((schema: z.ZodType, value: unknown) => [z.ZodType, unknown])[] = [
  (schema, value) => [schema.transform(wrap), value],
  (schema, value) => [z.array(schema), [value, value]],
  (schema, value) => [z.record(z.string(), schema), { a: value }],
  (schema, value) => [z.union([z.object({ other: z.int() }), schema]), value],
  (a, value) => [
    z.object({ a }).and(z.object({ b: z.int().transform(negate) })),
    { a: value, b: 1 },
  ],
]

test('a changing default is stored at any depth, and beside or below any transform', async () => {
  for (const id of FIELDS) {
    await store(id.transform(wrap), undefined)
    for (const inner of CONTAINERS)
      for (const outer of CONTAINERS)
        for (const to of ['stored', 'event'] as const)
          await store(...outer(...inner(z.object({ id }), {})), to)
  }
})

test('each library stores a default and transforms it once', async () => {
  for (const schema of [
    z.object({
      id: z
        .int()
        .default(next)
        .transform(async (n) => -n),
    }),
    z3.object({ id: z3.number().transform(negate).default(next) }),
    z3.object({ id: z3.number().default(next).transform(negate) }),
    v.object({ id: v.pipe(v.optional(v.number(), next), v.transform(negate)) }),
    type({ id: type('number').pipe(negate).default(next) }),
  ]) {
    assert.ok(Object(await store(schema, {})).id < 0)
    assert.deepEqual(await store(schema, { id: -5 }), { id: 5 })
  }
})

test('a value that no default declares is stored if the schema accepts it', async () => {
  await store(
    z.object({
      id: z
        .int()
        .optional()
        .transform((id) => id ?? next()),
    }),
    {},
  )
})

test('storing a constant default never changes what the schema returns', async () => {
  const one = z.object({ n: z.int().default(1) })
  for (const schema of [
    z.object({ n: z.int().transform(negate).default(1) }),
    z.object({ n: z.string().min(1).default('') }),
    z.object({
      n: z
        .array(z.int())
        .transform((all) => new Set(all))
        .default(new Set()),
    }),
    z.preprocess((value) => ({ n: 2, ...Object(value) }), one),
    z.union([z.object({ n: z.int().transform(negate) }), one]),
    z3.object({ n: z3.number().default(1) }).partial(),
  ])
    assert.deepEqual(await store(schema, {}), schema.parse({}))
})

test('a changing default that cannot be stored is rejected with a fix', async () => {
  const schema = z.object({ id: z.int().transform(negate).default(next) })

  const { issues } = await serializeWork(schema, {}, 'stored')

  assert.match(JSON.stringify(issues), /"id".*default before the transform/)
})
