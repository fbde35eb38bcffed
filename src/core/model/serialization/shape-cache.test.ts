/**
 * A small value must not cost exponential time with a recursive schema (shapes-per-position-are-bounded). The values
 * count how often they are read, so that a regression fails instead of hanging.
 */
// oxlint-disable no-restricted-globals -- dates are test data here, and no clock is read.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scope } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { describeIssues, type Schema } from '../schema.ts'
import { restoreDates } from './dates.ts'
import { shapeOf } from './shape-of-schema.ts'
import { capture, serialize } from './serialize.ts'
import { ANY } from './shape.ts'
import { validate } from './validate.ts'

const DEPTH = 25
const READS_MAX = 50_000
const OPERATORS = ['and', 'or', 'not'] as const
const at = new Date(0)

/** Nests `leaf` in `DEPTH` levels of `{ ...fields, args: [...] }`. */
function nested(leaf: object, fields: object = {}): object {
  let reads = 0
  let value = leaf
  for (let level = 0; level < DEPTH; level += 1) {
    const args = [value]
    value = {
      ...fields,
      get args() {
        reads += 1
        assert.ok(reads < READS_MAX, 'the value is read too often')
        return args
      },
    }
  }
  return value
}

const zodFilter = (inner: () => z.ZodType): z.ZodType =>
  z.discriminatedUnion('op', [
    z.object({ op: z.literal('after'), at: z.date() }),
    ...OPERATORS.map((op) => z.object({ op: z.literal(op), args: z.array(z.lazy(inner)) })),
  ])
const ZodFilter: z.ZodType = zodFilter(() => ZodFilter)

const valibotFilter = (inner: () => v.GenericSchema): v.GenericSchema =>
  v.lazy(() =>
    v.variant('op', [
      v.object({ op: v.literal('after'), at: v.date() }),
      ...OPERATORS.map((op) => v.object({ op: v.literal(op), args: v.array(inner()) })),
    ]),
  )
const ValibotFilter: v.GenericSchema = valibotFilter(() => ValibotFilter)
const newValibotFilter = (): v.GenericSchema => valibotFilter(newValibotFilter)

const filters: Readonly<Record<string, readonly [Schema, isOverLimit: boolean]>> = {
  'a Zod discriminated union': [ZodFilter, false],
  'a Valibot variant': [ValibotFilter, false],
  'a schema that is rebuilt for each level': [newValibotFilter(), true],
}

for (const [name, [schema, isOverLimit]] of Object.entries(filters)) {
  test(`shapes-per-position-are-bounded: ${name} rejects a deep value without discriminators on both sides`, async () => {
    const received = await validate(schema, nested({ at: at.toISOString() }))
    const sent = await serialize(schema, nested({ at }), 'input')

    for (const { issues, cause } of [received, sent].map((each) => ({
      cause: undefined,
      ...each,
    }))) {
      assert.ok(issues !== undefined)
      assert.equal(cause, undefined)
      assert.equal(/more than 256 unions/.test(describeIssues(issues)), isOverLimit)
    }
  })

  test(`shapes-per-position-are-bounded: ${name} accepts a deep valid value`, async () => {
    const value = nested({ op: 'after', at }, { op: 'or' })

    const sent = await serialize(schema, value, 'input')

    assert.deepEqual(Reflect.get(sent, 'parsed'), structuredClone(value))
  })
}

const Both: z.ZodType = z.lazy(() =>
  z.object({ args: z.array(Both), at: z.date().optional() }).and(z.object({ args: z.array(Both) })),
)
// A failed `key` stops Valibot before it reads `args`, so the library itself takes linear time.
const Either: v.GenericSchema = v.config(
  v.union(
    ['a', 'b', 'c'].map((key) =>
      v.object({
        [key]: v.number(),
        args: v.array(v.lazy(() => Either)),
        at: v.optional(v.date()),
      }),
    ),
  ),
  { abortEarly: true },
)
const ArkEither = scope({
  node: [{ a: 'number', args: 'node[]' }, '|', { c: 'number', args: 'node[]', 'at?': 'Date' }],
}).export().node

const undiscriminated: Readonly<Record<string, Schema>> = {
  'an intersection': Both,
  'a Valibot union': Either,
  'an ArkType union': ArkEither,
}

for (const [name, schema] of Object.entries(undiscriminated)) {
  test(`shapes-per-position-are-bounded: dates are encoded and restored in a deep value of ${name}`, () => {
    const fields = schema === Both ? {} : { c: 1 }
    const value = nested({ ...fields, args: [], at }, fields)
    const json = nested({ ...fields, args: [], at: at.toISOString() }, fields)

    assert.deepEqual(capture(schema, value, 'input'), { json: structuredClone(json) })
    assert.deepEqual(restoreDates(shapeOf(schema) ?? ANY, json), structuredClone(value))
  })
}
