/**
 * Shapes as zod writes them: what is written on the left must be accepted on the right, or is a gap. Each
 * pair is held against each other both ways, since only one of them is harmless.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { schemaGaps } from './schema-compatibility.ts'

/** The gaps as lines, where `value` is written as one schema and read by another. */
function gaps(written: z.ZodType, accepted: z.ZodType): readonly string[] {
  const [from, to] = [written, accepted].map((value) =>
    z.toJSONSchema(z.object({ value }), { io: 'input' }),
  )
  return schemaGaps(from ?? {}, to ?? {}).map(({ at, kind, detail }) => `${kind} ${at}: ${detail}`)
}

function sku(max: number): z.ZodString {
  return z.string().max(max).meta({ id: 'shop/Sku' })
}

test('what stands beside a reference narrows what it leads to', () => {
  const Cents = z.int().min(0).meta({ id: 'Cents' })

  assert.deepEqual(gaps(Cents, Cents.min(100)), ['bound value: minimum 0, not 100'])
  assert.deepEqual(gaps(Cents.min(100), Cents), [])
  assert.deepEqual(gaps(Cents.min(100), Cents.min(100).describe('at least a euro')), [])
})

test('S2: fields on both sides of a reference are not taken for one of the two', () => {
  const fields = { $defs: { Base: { required: ['id'] } }, $ref: '#/$defs/Base', required: ['name'] }

  assert.deepEqual(schemaGaps({ required: ['name'] }, fields), [
    { at: '', kind: 'unclear', detail: 'a reference' },
  ])
})

test('S5: the same words are the same only as long as what they refer to still fits', () => {
  const holders: readonly ((inner: z.ZodString) => z.ZodType)[] = [
    (inner) => z.record(inner, z.int()),
    (inner) => z.tuple([inner]),
    (inner) => z.intersection(inner, z.string()),
  ]

  for (const holding of holders) {
    assert.match(
      gaps(holding(sku(9)), holding(sku(5))).join(),
      /^bound value.*: maxLength 9, not 5$/,
    )
    assert.deepEqual(gaps(holding(sku(5)), holding(sku(9))), [])
  }
})

test('S2: below a negation, what still fits may fit no more', () => {
  const [short, long] = [5, 9].map((maxLength) => ({
    $defs: { Sku: { type: 'string', maxLength } },
    not: { $ref: '#/$defs/Sku' },
  }))

  assert.deepEqual(schemaGaps(short ?? {}, long ?? {}), [
    { at: '', kind: 'unclear', detail: '`not`' },
  ])
})

test('the end of a range may be said with its own number or without', () => {
  assert.deepEqual(gaps(z.int().positive(), z.int()), [])
  assert.deepEqual(gaps(z.int().negative(), z.int()), [])
  assert.deepEqual(gaps(z.int().min(0), z.int().positive()), [
    'bound value: minimum 0, not exclusiveMinimum 0',
  ])
  assert.deepEqual(gaps(z.number().gt(1), z.number().min(1)), [])
  assert.deepEqual(gaps(z.number().max(1), z.number().lt(1)), [
    'bound value: maximum 1, not exclusiveMaximum 1',
  ])
})

test('integers above 0 are those from 1, and other numbers are not', () => {
  const [above, from] = [z.int().gt(0).lt(9), z.int().min(1).max(8)]

  assert.deepEqual([...gaps(above, from), ...gaps(from, above)], [])
  assert.deepEqual(gaps(z.number().gt(0), z.number().min(1)), [
    'bound value: exclusiveMinimum 0, not minimum 1',
  ])
})

test('a closed tuple fits itself, whatever changes beside it', () => {
  const at = z.tuple([z.number(), z.number()])
  const [noted, plain] = [z.object({ at, note: z.string() }), z.object({ at })]

  assert.deepEqual(gaps(noted, plain), [])
  assert.deepEqual(gaps(plain, noted), ['missing value.note: '])
})

test('a closed tuple takes no more than it lists', () => {
  const [open, closed] = [z.tuple([z.number()], z.string()), z.tuple([z.number()])]

  assert.deepEqual(gaps(closed, open), [])
  assert.deepEqual(gaps(open, closed), [
    'bound value: maxItems none, not 1',
    'unknown-field value[]: a value, not none',
  ])
})

test('a list of types is a list of variants', () => {
  const [plain, described] = [z.string(), z.string().describe('as printed')]

  assert.deepEqual(gaps(plain.nullable(), described.nullable()), [])
  assert.deepEqual(gaps(described.nullable(), plain.nullable()), [])
  assert.deepEqual(gaps(plain.nullable(), z.union([described, z.int()])), [
    'type value: null, not string',
  ])
})
