import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { toDate } from '../../base/world/timestamp.ts'
import type { Schema } from '../schema.ts'
import { withoutRefinements } from './refinements.ts'
import { validate } from './validate.ts'

const never = (): boolean => false
const double = (n: number): number => n * 2
const LATER = toDate(1_000)

const SCHEMAS: Readonly<Record<string, Schema>> = {
  'Zod 4': z
    .discriminatedUnion('kind', [
      z.object({
        kind: z.literal('a'),
        at: z.lazy(() => z.date().min(LATER)),
        items: z.array(z.int().refine(never).transform(double)).min(2),
        mail: z.string().trim().email(),
        unit: z.string().default('EUR'),
      }),
    ])
    .refine(never),
  'Zod 3': z3
    .discriminatedUnion('kind', [
      z3.object({
        kind: z3.literal('a'),
        at: z3.lazy(() => z3.date().min(LATER)),
        items: z3.array(z3.number().int().refine(never).transform(double)).min(2),
        mail: z3.string().trim().email(),
        unit: z3.string().default('EUR'),
      }),
    ])
    .refine(never),
  Valibot: v.pipeAsync(
    v.variant('kind', [
      v.object({
        kind: v.literal('a'),
        at: v.lazy(() => v.pipe(v.date(), v.minValue(LATER))),
        items: v.pipe(
          v.array(v.pipe(v.number(), v.integer(), v.check<number>(never), v.transform(double))),
          v.minLength(2),
        ),
        mail: v.pipe(v.string(), v.trim(), v.email()),
        unit: v.optional(v.string(), 'EUR'),
      }),
    ]),
    v.checkAsync(async () => false),
  ),
  ArkType: type({
    kind: "'a'",
    at: type('Date').atOrAfter(LATER),
    items: type('number.integer').narrow(never).pipe(double).array().atLeastLength(2),
    mail: type('string.trim').to('string.email'),
    unit: "string = 'EUR'",
  }).narrow(never),
}

for (const [library, schema] of Object.entries(SCHEMAS))
  test(`${library}: a copy drops checks and bounds, and keeps types, formats, defaults and transforms`, async () => {
    const at = toDate(5)
    const data = { kind: 'a', at: at.toISOString(), items: [2], mail: ' a@example.com' }
    const copy = withoutRefinements(schema)

    const result = await validate(copy, data)
    assert.equal(result.issues, undefined)
    assert.deepEqual(result.value, { ...data, at, items: [4], mail: 'a@example.com', unit: 'EUR' })
    for (const wrong of [{ at: undefined }, { items: [0.5] }, { mail: 'a' }, { kind: 'b' }])
      assert.ok((await validate(copy, { ...data, ...wrong })).issues, Object.keys(wrong).join())
    assert.ok((await validate(schema, data)).issues)
  })

test('a recursive schema can be copied after it has been used', async () => {
  const Tree = z.object({
    n: z.number().refine(never),
    get children() {
      return z.array(Tree)
    },
  })
  const Lazy: z.ZodType = z.lazy(() => z.object({ n: z.int().max(0), children: z.array(Lazy) }))
  const tree = { n: 1, children: [{ n: 2, children: [] }] }

  for (const schema of [Tree, Lazy]) {
    assert.ok((await validate(schema, tree)).issues)
    assert.deepEqual(await validate(withoutRefinements(schema), tree), { value: tree })
  }
})
