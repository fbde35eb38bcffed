/**
 * Tests schema compatibility with the JSON Schema that Zod generates. Each pair is compared in both
 * directions, because usually only one of them is compatible.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { findSchemaMismatches } from './schema-compatibility.ts'

/**
 * Returns the mismatches as strings, for a field `value` that is written with one schema and read
 * with another.
 */
function mismatches(writer: z.ZodType, reader: z.ZodType): readonly string[] {
  const [from, to] = [writer, reader].map((value) =>
    z.toJSONSchema(z.object({ value }), { io: 'input' }),
  )
  return findSchemaMismatches(from ?? {}, to ?? {}).map(
    ({ at, kind, detail }) => `${kind} ${at}: ${detail}`,
  )
}

function sku(max: number): z.ZodString {
  return z.string().max(max).meta({ id: 'shop/Sku' })
}

test('keywords next to a reference narrow its target', () => {
  const Cents = z.int().min(0).meta({ id: 'Cents' })

  assert.deepEqual(mismatches(Cents, Cents.min(100)), ['bound value: minimum 0, not 100'])
  assert.deepEqual(mismatches(Cents.min(100), Cents), [])
  assert.deepEqual(mismatches(Cents.min(100), Cents.min(100).describe('at least a euro')), [])
})

test('incomparable-means-mismatch: a keyword that appears both next to a reference and in its target is unclear', () => {
  const fields = { $defs: { Base: { required: ['id'] } }, $ref: '#/$defs/Base', required: ['name'] }

  assert.deepEqual(findSchemaMismatches({ required: ['name'] }, fields), [
    { at: '', kind: 'unclear', detail: 'a reference' },
  ])
})

test('references-are-compared-too: identical keywords are compatible only if the schemas that they reference are', () => {
  const containers: readonly ((inner: z.ZodString) => z.ZodType)[] = [
    (inner) => z.record(inner, z.int()),
    (inner) => z.tuple([inner]),
    (inner) => z.intersection(inner, z.string()),
  ]

  for (const wrap of containers) {
    assert.match(
      mismatches(wrap(sku(9)), wrap(sku(5))).join(),
      /^bound value.*: maxLength 9, not 5$/,
    )
    assert.deepEqual(mismatches(wrap(sku(5)), wrap(sku(9))), [])
  }
})

test('incomparable-means-mismatch: a reference under a negation is unclear', () => {
  const [short, long] = [5, 9].map((maxLength) => ({
    $defs: { Sku: { type: 'string', maxLength } },
    not: { $ref: '#/$defs/Sku' },
  }))

  assert.deepEqual(findSchemaMismatches(short ?? {}, long ?? {}), [
    { at: '', kind: 'unclear', detail: '`not`' },
  ])
})

test('inclusive and exclusive bounds are compared with each other', () => {
  assert.deepEqual(mismatches(z.int().positive(), z.int()), [])
  assert.deepEqual(mismatches(z.int().negative(), z.int()), [])
  assert.deepEqual(mismatches(z.int().min(0), z.int().positive()), [
    'bound value: minimum 0, not exclusiveMinimum 0',
  ])
  assert.deepEqual(mismatches(z.number().gt(1), z.number().min(1)), [])
  assert.deepEqual(mismatches(z.number().max(1), z.number().lt(1)), [
    'bound value: maximum 1, not exclusiveMaximum 1',
  ])
})

test('"greater than 0" equals "at least 1" for integers, but not for other numbers', () => {
  const [above, from] = [z.int().gt(0).lt(9), z.int().min(1).max(8)]

  assert.deepEqual([...mismatches(above, from), ...mismatches(from, above)], [])
  assert.deepEqual(mismatches(z.number().gt(0), z.number().min(1)), [
    'bound value: exclusiveMinimum 0, not minimum 1',
  ])
})

test('an unchanged closed tuple is compatible when other fields change', () => {
  const at = z.tuple([z.number(), z.number()])
  const [noted, plain] = [z.object({ at, note: z.string() }), z.object({ at })]

  assert.deepEqual(mismatches(noted, plain), [])
  assert.deepEqual(mismatches(plain, noted), ['missing value.note: '])
})

test('a closed tuple rejects additional items', () => {
  const [open, closed] = [z.tuple([z.number()], z.string()), z.tuple([z.number()])]

  assert.deepEqual(mismatches(closed, open), [])
  assert.deepEqual(mismatches(open, closed), [
    'bound value: maxItems none, not 1',
    'unknown-field value[]: no value is allowed here',
  ])
})

test('a list of types is treated as a union', () => {
  const [plain, described] = [z.string(), z.string().describe('as printed')]

  assert.deepEqual(mismatches(plain.nullable(), described.nullable()), [])
  assert.deepEqual(mismatches(described.nullable(), plain.nullable()), [])
  assert.deepEqual(mismatches(plain.nullable(), z.union([described, z.int()])), [
    'type value: null, not string',
  ])
})
