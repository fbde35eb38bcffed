import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { describeIssues, type Schema } from '../schema.ts'
import { decodeTextFields } from './text-fields.ts'
import { publicIssues, validate } from './validate.ts'

const opaque = (schema: Schema): Schema => ({ '~standard': schema['~standard'] })

const fields = <T>(count: number, value: T, prefix = 'f'): Record<string, T> =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [prefix + index, value]))
const repeat = (count: number, value: unknown): unknown[] =>
  Array.from({ length: count }, () => value)

const Row = z.object(fields(10, z.string()))
const Other = z.object(fields(10, z.string(), 'g'))
const row = fields(10, 'a')
const [empties, rows] = [repeat(9_000, {}), repeat(6_000, row)]
const Tree: z.ZodType = z.lazy(() =>
  z.union(['a', 'b', 'c'].map((key) => z.object({ [key]: z.number(), next: Tree.optional() }))),
)
const tree = repeat(30, 0).reduce((next) => ({ c: 1, next }), { c: 1 })
const tagged = (tag: string, item: z.ZodType) =>
  z.object({ tag: z.literal(tag), mode: z.enum(['x']).optional(), rows: z.array(item) })
const ValibotRow = v.object(fields(10, v.string()))
const AsyncRow = v.objectAsync(fields(10, v.string()))
const ArkRow = type(fields(10, 'string' as const))

const HOSTILE: Readonly<Record<string, readonly [Schema, unknown]>> = {
  'empty objects in Zod': [z.array(Row), empties],
  'empty objects in Valibot': [v.pipe(v.array(ValibotRow), v.maxLength(20)), empties],
  'arrays that Valibot reads as objects': [v.array(ValibotRow), repeat(9_000, [])],
  'empty objects in an asynchronous schema': [v.arrayAsync(AsyncRow), empties],
  'empty objects in ArkType': [ArkRow.array(), empties],
  'empty objects in Zod 3': [z3.array(z3.object(fields(10, z3.string()))), empties],
  'empty objects in another library': [opaque(z3.array(z3.object({}))), repeat(10_001, {})],
  'many values in another library': [opaque(z3.array(z3.string())), repeat(100_001, 0)],
  'invalid items after valid ones': [z.array(Row), [...rows, ...empties]],
  'scalars that fail a check': [z.array(z.number().min(1)), repeat(60_000, 0)],
  'objects that fail a refinement': [z.array(z.object({}).refine(() => false)), repeat(60_000, {})],
  'a long enum': [z.array(z.enum(Object.keys(fields(400, 0)))), repeat(9_000, 0)],
  'invalid values of a record': [z.record(z.string(), Row), fields(9_000, {})],
  'invalid keys of a record': [z.record(z.uuid(), z.number()), fields(60_000, 0)],
  'missing keys of a record': [z.array(z.record(z.enum(Object.keys(row)), z.string())), empties],
  'undeclared keys': [type({ '+': 'reject' }), fields(60_000, 0)],
  'a long key above the issues': [
    type({ '[string]': ArkRow.array() }),
    { ['k'.repeat(500_000)]: repeat(500, {}) },
  ],
  'the options of a union': [z.array(z.union([Row, Other])), repeat(3_000, {})],
  'an option that fails before one that accepts': [
    z.union([tagged('a', Row), tagged('b', z.unknown())]),
    { tag: 'b', rows: empties },
  ],
  'an option that follows one that fails as a whole': [
    z.union([z.array(z.unknown()).max(1), z.array(Row)]),
    empties,
  ],
  'the selected option, with another wrong literal': [
    z.discriminatedUnion('tag', [tagged('a', Row), tagged('b', Other)]),
    { tag: 'a', mode: 'y', rows: empties },
  ],
  'a recursive union': [Tree, tree],
  'a preprocessed array': [z.preprocess((value) => value, z.array(Row)), empties],
  'an array with a fallback': [z.array(Row).catch([]), empties],
}

for (const [name, [schema, value]] of Object.entries(HOSTILE)) {
  test(`validation-checks-are-bounded: the error names the limit for ${name}`, async () => {
    const { issues = [] } = await validate(schema, value)

    assert.match(describeIssues(issues), /^[^;]*\d{5,} [^;]*which is the limit/)
    assert.ok(issues.length < 300)
  })
}

const increment = (value: unknown): unknown =>
  Object.assign(Object(value), { count: Reflect.get(Object(value), 'count') + 1 })

const LEGITIMATE: Readonly<Record<string, readonly [Schema, unknown]>> = {
  'rows in Zod': [z.array(Row), rows],
  'rows in Valibot': [v.array(ValibotRow), rows],
  'rows in an asynchronous schema': [v.arrayAsync(AsyncRow), rows],
  'rows in ArkType': [ArkRow.array(), rows],
  'rows in Zod 3': [z3.array(z3.object(fields(10, z3.string()))), rows],
  'rows in another library': [opaque(z.array(Row)), rows],
  numbers: [z.array(z.number()), repeat(200_000, 1)],
  'empty objects with optional fields': [z.array(Row.partial()), empties],
  dates: [z.array(z.date()), repeat(60_000, '2026-01-01T00:00:00.000Z')],
  'rows of the last option': [z.array(z.union([Other, Row])), rows],
  'the first of two arrays': [z.union([z.array(Row), z.array(Other)]), rows],
  'the last option of a discriminated union': [
    z.discriminatedUnion('tag', [tagged('a', Other), tagged('b', Row)]),
    { tag: 'b', rows },
  ],
  'any JSON': [z.json(), { rows: repeat(2_000, row) }],
}

for (const [name, [schema, value]] of Object.entries(LEGITIMATE)) {
  test(`schema-alone-judges-cheap-values: a large valid value is accepted: ${name}`, async () => {
    assert.equal(describeIssues((await validate(schema, value)).issues ?? []), '')
  })
}

test('schema-alone-judges-cheap-values: a transform that modifies its argument takes effect once', async () => {
  const schema = z.array(z.preprocess(increment, z.object({ count: z.number() })))
  const value = Array.from({ length: 9_000 }, () => ({ count: 0 }))

  assert.deepEqual(await validate(schema, value), { value: repeat(9_000, { count: 1 }) })
})

test('schema-alone-judges-cheap-values: the function of a lazy schema is not called for an absent value', async () => {
  const chosen = v.lazy((value) => (Object.keys(value as object).length > 0 ? ValibotRow : v.any()))

  assert.equal((await validate(v.object({ row: v.optional(chosen) }), {})).issues, undefined)
})

test('the first issues follow the limit, with their full paths', async () => {
  const { issues = [] } = await validate(z.object({ lines: z.array(Row) }), {
    lines: [row, ...empties],
  })

  assert.equal(publicIssues(issues)[1]?.path, 'lines.1.f0')
})

test('validation-checks-are-bounded: choosing the option for a path parameter does not validate a hostile body', () => {
  let checks = 0
  const item = z.unknown().refine(() => (checks += 1) < 0)
  const schema = z.union([z.object({ id: z.number(), items: z.array(item) }), z.object({})])

  decodeTextFields(schema, new Map([['id', { values: ['1'] }]]), { items: repeat(100_000, 0) })

  assert.ok(checks < 60_000)
})

test('validation-issues-are-bounded: a long key is not repeated in full in the error', async () => {
  const value = { ['k'.repeat(100_000)]: {} }
  const { issues = [] } = await validate(z.record(z.string(), Row), value)

  assert.ok(JSON.stringify([publicIssues(issues), describeIssues(issues)]).length < 10_000)
})
