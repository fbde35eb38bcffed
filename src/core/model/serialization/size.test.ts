import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { z } from 'zod'
import { unchecked } from '../unchecked.ts'
import { encode } from './encoder.ts'
import { capture } from './serialize.ts'
import { shapeOf } from './shape-of-schema.ts'
import { ANY } from './shape.ts'
import { stringifyBounded, TooLargeError } from './size.ts'

const text = 'x'.repeat(100_000)
const shared = Array.from({ length: 40 }).reduce((inner) => ({ a: inner, b: inner }), text)

const HUGE = {
  'shared references': shared,
  'one string many times': Array.from({ length: 100_000 }, () => text),
  'one key many times': Array.from({ length: 20 }, () => ({ [text]: 1 })),
  holes: Object.assign([], { length: 2 ** 31 }),
  'a Buffer': { file: Object.assign(Buffer.alloc(2_000_000), { toJSON: assert.fail }) },
}

for (const [name, value] of Object.entries(HUGE))
  test(`a value with ${name} is stopped before it is expanded`, () => {
    assert.deepEqual(capture(unchecked(), value, 'stored'), {
      issues: [{ message: 'it has more than 1048576 bytes, which is the limit' }],
      isTooLarge: true,
    })
    assert.throws(() => stringifyBounded(value, 1_000_000), TooLargeError)
  })

test('the options of a recursive union count toward the limit', () => {
  const Tree: z.ZodType = z.lazy(() =>
    z.union([z.string(), z.object({ c: Tree }), z.object({ a: Tree, b: Tree })]),
  )
  for (const destination of ['stored', 'event', 'input', 'output'] as const)
    assert.partialDeepStrictEqual(capture(Tree, shared, destination), { isTooLarge: true })
})

test('an undeclared field does not count toward the limit', () => {
  assert.deepEqual(capture(z.object({ id: z.int() }), { id: 1, shared }, 'stored'), {
    json: { id: 1 },
  })
})

test('counted-size-is-a-lower-bound: a value that has exactly the limit is not stopped', async () => {
  const Data = z.object({ data: z.unknown() })
  const schemas = [
    z.unknown(),
    z.intersection(Data, Data),
    z.union([Data.refine(() => false), z.intersection(Data, Data)]),
  ]
  const withoutPrototypeKey = fc
    .jsonValue()
    .filter((each) => !JSON.stringify(each).includes('__proto__'))
  await fc.assert(
    fc.property(withoutPrototypeKey, fc.boolean(), (data, isPlainData) => {
      const json = JSON.stringify({ data })
      const bytesMax = Buffer.byteLength(json)
      for (const schema of schemas)
        encode(shapeOf(schema) ?? ANY, { data }, { untypedDates: 'reject', isPlainData, bytesMax })
      assert.equal(stringifyBounded({ data }, bytesMax), json)
    }),
    { seed: 1 },
  )
})
