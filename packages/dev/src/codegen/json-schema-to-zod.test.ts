/**
 * Checks that a generated Zod schema is equivalent to its JSON Schema, by comparing it with Ajv on
 * random schemas and values.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ajv2020 } from 'ajv/dist/2020.js'
import fc from 'fast-check'
import { z } from 'zod'
import type { JsonObject } from '../map/json-schema.ts'
import { jsonSchemaToZod } from './json-schema-to-zod.ts'

/** Evaluates generated source code to a Zod schema. */
function evaluate(text: string): z.ZodType {
  // oxlint-disable-next-line typescript/no-implied-eval -- the test checks the behavior of the generated code.
  return new Function('z', `return ${text}`)(z)
}

const bounds = fc.record(
  { minimum: fc.integer({ min: -3, max: 3 }), maximum: fc.integer({ min: -3, max: 3 }) },
  { requiredKeys: [] },
)
const lengths = fc.record(
  { minLength: fc.nat(3), maxLength: fc.nat(3), pattern: fc.constantFrom('^a', "'", '/b?', '\\d') },
  { requiredKeys: [] },
)
const name = fc.constantFrom('a', 'b', "c'd", 'e-f')

const { shape } = fc.letrec<{ shape: JsonObject }>((tie) => ({
  shape: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom<JsonObject>({ type: 'null' }, { type: 'boolean' }, { $ref: '#/parts/word' }),
    fc.constantFrom<JsonObject>({ type: 'object' }, { type: 'object', required: ['a'] }),
    bounds.map((more) => ({ type: 'integer', ...more })),
    bounds.map((more) => ({ type: 'number', ...more })),
    lengths.map((more) => ({ type: 'string', ...more })),
    fc.constantFrom<JsonObject>({ enum: ['a', "b'"] }, { enum: [1, null, 'a'] }, { const: 'a\\' }),
    lengths.map((more) => ({ type: ['string', 'null'], ...more })),
    fc.array(tie('shape'), { minLength: 1, maxLength: 3 }).map((anyOf) => ({ anyOf })),
    fc
      .record({ items: tie('shape'), minItems: fc.nat(2) })
      .map((each) => ({ type: 'array', ...each })),
    tie('shape').map((additionalProperties) => ({ type: 'object', additionalProperties })),
    fc
      .record(
        {
          properties: fc.dictionary(name, tie('shape'), { maxKeys: 3 }),
          required: fc.uniqueArray(name, { maxLength: 2 }),
          additionalProperties: tie('shape'),
          allOf: fc.array(tie('shape'), { minLength: 1, maxLength: 2 }),
        },
        { requiredKeys: ['properties', 'required'] },
      )
      .map((each) => ({ type: 'object', ...each })),
  ),
}))

const { value } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(null, true, 'a', 'ab', "'", 'a\\', '1', '/b', '', "b'", 'word'),
    fc.integer({ min: -4, max: 4 }),
    fc.constantFrom(0.5, 1.5),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(name, tie('value'), { maxKeys: 3 }),
  ),
}))

// Ajv's meta-schema validation would take longer than the rest of the test.
const validator = new Ajv2020({ strict: false, validateSchema: false, addUsedSchema: false })

test('Z1: the Zod schema accepts the same values as the JSON Schema, unless it reports an unsupported keyword', () => {
  const counts = { total: 0, valid: 0 }
  fc.assert(
    fc.property(shape, fc.array(value, { minLength: 20, maxLength: 20 }), (each, values) => {
      const document = { parts: { word: { enum: ['word', 'a'] } } }
      const { text, unsupported } = jsonSchemaToZod(document, each, 'it')
      const generated = evaluate(text)
      const validate = validator.compile({ ...document, ...each })
      for (const one of values) {
        const isValid = validate(one)
        const isAccepted = generated.safeParse(one).success
        counts.total += 1
        counts.valid += isValid ? 1 : 0
        if (isValid) assert.ok(isAccepted, `${text} rejects ${JSON.stringify(one)}`)
        else if (unsupported.length === 0)
          assert.ok(!isAccepted, `${text} accepts ${JSON.stringify(one)}`)
      }
    }),
    { numRuns: 200 },
  )
  assert.ok(
    counts.valid > counts.total / 50,
    `only ${counts.valid} of ${counts.total} values were valid`,
  )
})

test('Z1: an unsupported keyword is reported with its location', () => {
  const document = {
    parts: { tree: { type: 'object', properties: { in: { $ref: '#/parts/tree' } } } },
  }
  const cases: readonly [JsonObject, RegExp][] = [
    [{ $ref: '#/parts/tree' }, /^it\.in: #\/parts\/tree is recursive$/],
    [{ $ref: '#/nowhere' }, /^it: #\/nowhere$/],
    [{ $ref: 'https://elsewhere/' }, /^it: https:\/\/elsewhere\/$/],
    [{ type: 'string', format: 'hostname' }, /^it: format$/],
    [{ type: 'string', pattern: '(' }, /^it: pattern$/],
    [{ type: 'array', items: {}, uniqueItems: true }, /^it: uniqueItems$/],
    [{ type: 'object', required: ['a'] }, /^it\.a: required$/],
    [{ not: { type: 'string' } }, /^it: schema has no type$/],
  ]
  for (const [each, expected] of cases) {
    const { unsupported } = jsonSchemaToZod(document, each, 'it')
    assert.equal(unsupported.length, 1, JSON.stringify(each))
    assert.match(unsupported[0] ?? '', expected)
  }
})

test('Z2: parsing keeps the properties that the schema describes and strips the rest', () => {
  const [a, b] = [{ a: { type: 'string' } }, { b: { type: 'integer' } }]
  const parent = { type: 'object', properties: a }
  const text = { type: 'string' }
  const cases: readonly [JsonObject, JsonObject][] = [
    [{ type: 'object' }, { a: 'a', b: 1, c: 'c' }],
    [{ type: 'object', additionalProperties: false }, {}],
    [parent, { a: 'a' }],
    [
      { type: 'object', properties: b, allOf: [parent] },
      { a: 'a', b: 1 },
    ],
    [
      { properties: b, oneOf: [parent, { type: 'null' }] },
      { a: 'a', b: 1 },
    ],
    [
      { type: 'object', properties: b, additionalProperties: text },
      { a: 'a', b: 1, c: 'c' },
    ],
  ]
  for (const [each, parsed] of cases) {
    const { text: generated, unsupported } = jsonSchemaToZod({}, each, 'it')
    assert.deepEqual(evaluate(generated).parse({ a: 'a', b: 1, c: 'c' }), parsed, generated)
    assert.deepEqual(unsupported, [])
  }
})

test('a request schema has only named properties, because additional ones cannot be typed alongside them', () => {
  const properties = { id: { type: 'integer' } }
  const labels = { type: 'object', properties, additionalProperties: { type: 'string' } }

  assert.deepEqual(jsonSchemaToZod({}, labels, 'it', 'input'), {
    text: 'z.object({ id: z.int().optional() })',
    unsupported: ['it: additionalProperties'],
  })
})

test('Z4: mutually recursive schemas are inlined to a limited depth', () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
  const properties = Object.fromEntries(names.map((each) => [each, { $ref: `#/parts/${each}` }]))
  const part = { type: 'object', properties: { ...properties, id: { type: 'string' } } }
  const document = { parts: Object.fromEntries(names.map((each) => [each, part])) }

  const { text } = jsonSchemaToZod(document, { $ref: '#/parts/a' }, 'it')

  assert.ok(text.length < 50_000, `${text.length} characters`)
  assert.ok(
    !evaluate(text).safeParse({ b: { id: 1 } }).success,
    'shallow properties must still be validated',
  )
})

test('text from the document cannot escape its string literal', () => {
  const hostile = ["'", '\\', "\\'", '${1}', '`', '\n', '\u2028', '*/', '//', '"', '</script>']
  for (const each of hostile) {
    const shapes: readonly JsonObject[] = [
      { const: each },
      { enum: [each, 'other'] },
      { type: 'object', properties: { [each]: { type: 'string' } }, required: [each] },
    ]
    const [constant, list, object] = shapes.map((one) =>
      evaluate(jsonSchemaToZod({}, one, 'it').text),
    )
    assert.ok(constant?.safeParse(each).success)
    assert.ok(list?.safeParse(each).success)
    assert.deepEqual(object?.parse({ [each]: 'a' }), { [each]: 'a' })
  }
})
