import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod/v3'
import { toDate } from '../../base/world/timestamp.ts'
import { captureForKey, jsonOf, serialize } from './serialize.ts'
import { validate } from './validate.ts'

const at = toDate(5)
const Row = z.object({ at: z.date() })
const row = { at, secret: 1 }
const Tree: z.ZodType = z.lazy(() => Row.extend({ children: z.array(Tree) }))
const [A, B] = [
  Row.extend({ type: z.literal('a') }),
  z.object({ type: z.enum(['b']), at: z.string() }),
]

const CASES: Readonly<Record<string, readonly [z.ZodType, unknown]>> = {
  wrappers: [Row.brand('row').readonly().nullish().default(null).catch(null), row],
  coercion: [z.coerce.date(), at.toISOString()],
  'a record': [z.record(Row), { a: row }],
  'a tuple': [z.tuple([z.string(), Row]).rest(z.date()), [at.toISOString(), row, at]],
  'a catchall': [z.object({}).catchall(Row), { a: row }],
  passthrough: [Row.passthrough(), { at, other: 1 }],
  'a union': [z.array(z.union([z.number(), z.date(), Row])), [1, at, row]],
  'a discriminated union': [
    z.array(z.discriminatedUnion('type', [A, B])),
    [
      { ...row, type: 'a' },
      { type: 'b', at: at.toISOString() },
    ],
  ],
  'an intersection': [Row.and(z.object({ end: z.date() })), { ...row, end: at }],
  'a transform': [Row.refine(() => true).transform((each) => ({ renamed: each.at })), row],
  preprocessing: [z.preprocess((each) => each, Row), row],
  'a pipe': [z.unknown().pipe(Row), row],
  recursion: [Tree, { ...row, children: [{ ...row, children: [] }] }],
}

for (const [name, [schema, value]] of Object.entries(CASES))
  test(`Zod 3 gets its dates, and sends only declared fields, with ${name}`, async () => {
    for (const destination of ['input', 'event', 'stored'] as const) {
      const sent = await serialize(schema, value, destination)

      assert.equal(sent.issues, undefined)
      assert.doesNotMatch(sent.text ?? '', /secret/)
      assert.deepEqual(await validate(schema, jsonOf(sent)), { value: schema.parse(value) })
    }
  })

test('a key is derived from the same JSON as in earlier versions', () => {
  assert.deepEqual(captureForKey(Row, row, 'external input'), {
    json: { at: at.toISOString(), secret: 1 },
  })
})

test('a union of a date and a string accepts both, and gives the string as in earlier versions', async () => {
  for (const schema of [z.date().or(z.string()), z.string().or(z.date())])
    for (const value of [at, at.toISOString()])
      assert.equal(Object(await serialize(schema, value, 'stored')).parsed, at.toISOString())
})
