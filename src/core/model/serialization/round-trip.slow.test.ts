/**
 * Property: for random schemas in Zod, Valibot and ArkType, and random values with undeclared fields, the
 * receiver gets the value with each transform applied once, and no undeclared field is in the JSON.
 *
 * The expected value comes from the generator, not from a schema library.
 */
// oxlint-disable no-restricted-globals -- dates are test data here, and no clock is read.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { showTemporal, TEMPORAL_VALUES } from '../../../../test/support/temporal.ts'
import { type Type, type } from 'arktype'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { z } from 'zod'
import { validate } from './validate.ts'
import { jsonOf, readStored, serialize } from './serialize.ts'

/** One schema in three libraries, with values for it. */
interface Model {
  readonly zod: z.ZodType
  readonly valibot: v.GenericSchema
  readonly arktype: Type
  readonly samples: fc.Arbitrary<{ readonly sent: unknown; readonly expected: unknown }>
}

const SECRET = 'undeclared secret'
const undeclared = fc.constantFrom<unknown>(SECRET, { SECRET }, new Set([SECRET]), 1n)
const dates = fc.date({ noInvalidDate: true })

function samples<T>(
  sent: fc.Arbitrary<T>,
  expect = (value: T): unknown => value,
): Model['samples'] {
  return sent.map((value) => ({ sent: value, expected: expect(value) }))
}

/** A `Temporal` value whose schema names its class, and one whose schema is a check. */
function temporalModels(value: object): readonly Model[] {
  // The constructor of each `Temporal` value is its class.
  const declared = value.constructor as new () => object
  const check = (given: unknown): boolean => given instanceof declared
  const values = samples(fc.constant(value))
  return [
    {
      zod: z.instanceof(declared).refine(check),
      valibot: v.instance(declared),
      arktype: type.instanceOf(declared),
      samples: values,
    },
    {
      zod: z.custom(check),
      valibot: v.custom(check),
      arktype: type('unknown').narrow(check),
      samples: values,
    },
  ]
}

const temporalLeaves = TEMPORAL_VALUES.flatMap(temporalModels)

const leaves: readonly Model[] = [
  {
    zod: z.string(),
    valibot: v.string(),
    arktype: type('string'),
    samples: samples(fc.string({ unit: 'binary' })),
  },
  {
    zod: z.number(),
    valibot: v.number(),
    arktype: type('number'),
    samples: samples(fc.double({ noNaN: true, noDefaultInfinity: true }), (n) => n + 0),
  },
  {
    zod: z.number().transform((n) => n * 100),
    valibot: v.pipe(
      v.number(),
      v.transform((n) => n * 100),
    ),
    arktype: type('number').pipe((n) => n * 100),
    samples: samples(fc.integer(), (n) => n * 100),
  },
  { zod: z.date(), valibot: v.date(), arktype: type('Date'), samples: samples(dates) },
  {
    zod: z.codec(z.string(), z.date(), { decode: (text) => new Date(text), encode: String }),
    valibot: v.pipe(v.string(), v.toDate()),
    arktype: type('string').pipe((text) => new Date(text)),
    samples: samples(dates),
  },
]

function objectOf(tag: string, a: Model, b: Model): Model {
  const fields = fc.tuple(a.samples, fc.option(b.samples, { nil: undefined }), undeclared)
  return {
    zod: z.object({ tag: z.literal(tag), a: a.zod, b: b.zod.optional(), n: z.int().default(7) }),
    valibot: v.object({
      tag: v.literal(tag),
      a: a.valibot,
      b: v.optional(b.valibot),
      n: v.optional(v.number(), 7),
    }),
    arktype: type.raw({ tag: type.unit(tag), a: a.arktype, 'b?': b.arktype, n: 'number = 7' }),
    samples: fields.map(([one, other, extra]) => ({
      sent: { tag, a: one.sent, b: other?.sent, extra },
      expected: { tag, a: one.expected, ...(other && { b: other.expected }), n: 7 },
    })),
  }
}

function arrayOf(item: Model): Model {
  return {
    zod: z.array(item.zod),
    valibot: v.array(item.valibot),
    arktype: item.arktype.array(),
    samples: fc.array(item.samples, { maxLength: 3 }).map((all) => ({
      sent: all.map(({ sent }) => sent),
      expected: all.map(({ expected }) => expected),
    })),
  }
}

function tupleOf(a: Model, b: Model): Model {
  return {
    zod: z.tuple([a.zod, b.zod]),
    valibot: v.tuple([a.valibot, b.valibot]),
    arktype: type.raw([a.arktype, b.arktype]),
    samples: fc.tuple(a.samples, b.samples).map(([one, other]) => ({
      sent: [one.sent, other.sent],
      expected: [one.expected, other.expected],
    })),
  }
}

function recordOf(field: Model): Model {
  return {
    zod: z.record(z.string(), field.zod),
    valibot: v.record(v.string(), field.valibot),
    arktype: type.raw({ '[string]': field.arktype }),
    samples: fc.tuple(fc.constantFrom('a', 'extra', ''), field.samples).map(([key, each]) => ({
      sent: { [key]: each.sent },
      expected: { [key]: each.expected },
    })),
  }
}

function unionOf(a: Model, b: Model): Model {
  return {
    zod: z.union([a.zod, b.zod, z.null()]),
    valibot: v.union([a.valibot, b.valibot, v.null()]),
    arktype: a.arktype.or(b.arktype).or('null'),
    samples: fc.oneof(a.samples, b.samples, samples(fc.constant(null))),
  }
}

const wrap = (wrapped: unknown): unknown => ({ wrapped })

/** A transform on the enclosing value, whose result has none of the input's keys. */
function transformed(inner: Model): Model {
  return {
    zod: inner.zod.transform(wrap),
    valibot: v.pipe(inner.valibot, v.transform(wrap)),
    arktype: inner.arktype.pipe(wrap),
    samples: inner.samples.map(({ sent, expected }) => ({ sent, expected: wrap(expected) })),
  }
}

function models(depth: number): fc.Arbitrary<Model> {
  const leaf = fc.oneof(fc.constantFrom(...leaves), fc.constantFrom(...temporalLeaves))
  if (depth === 0) return leaf
  const inner = models(depth - 1)
  const pair = fc.tuple(inner, inner)
  return fc.oneof(
    leaf,
    inner.map(arrayOf),
    inner.map(recordOf),
    pair.map(([a, b]) => tupleOf(a, b)),
    pair.map(([a, b]) => objectOf('x', a, b)),
    pair.map(([a, b]) => transformed(objectOf('x', a, b))),
    pair.map(([a, b]) => unionOf(objectOf('x', a, b), transformed(objectOf('y', b, a)))),
  )
}

const cases = models(3).chain((model) => model.samples.map((sample) => ({ model, ...sample })))

for (const library of ['zod', 'valibot', 'arktype'] as const) {
  test(`transforms-apply-once, undeclared-fields-are-never-sent, sender-validates-what-receiver-parses: a value of a ${library} schema arrives transformed once, without undeclared fields`, async () => {
    const property = fc.property(cases, async ({ model, sent, expected }) => {
      const result = await serialize(model[library], sent, 'output')
      if (result.issues !== undefined) assert.fail(JSON.stringify(result.issues))

      const arrived = await validate(model[library], jsonOf(result))

      assert.ok(!result.text?.includes(SECRET))
      assert.deepEqual(showTemporal(result.parsed), showTemporal(expected))
      assert.deepEqual(showTemporal(Reflect.get(arrived, 'value')), showTemporal(expected))

      const stored = await serialize(model[library], sent, 'stored')
      if (stored.issues !== undefined) assert.fail(JSON.stringify(stored.issues))
      const read = await validate(model[library], readStored(model[library], stored.text ?? ''))
      assert.deepEqual(showTemporal(Reflect.get(read, 'value')), showTemporal(expected))
    })

    await fc.assert(property, {
      numRuns: process.env['TEST_LEVEL'] === 'full' ? 500 : 150,
      seed: 30,
    })
  })
}
