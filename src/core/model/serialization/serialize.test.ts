/**
 * The cases of the serialization rule that the round-trip property does not generate.
 */
// oxlint-disable no-restricted-globals -- dates are test data here, and no clock is read.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { showTemporal } from '../../../../test/support/temporal.ts'
import { scope, type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { z as z3 } from 'zod/v3'
import { command, contract } from '../../../calls/model/contract.ts'
import { describeIssues, type Schema } from '../schema.ts'
import { edge } from '../../../calls/model/edge.ts'
import { unchecked } from '../unchecked.ts'
import { IdempotencyKeyDeriver } from '../../../calls/client/derived-keys.ts'
import { validate } from './validate.ts'
import { jsonOf, parsedAsData, serialize } from './serialize.ts'

const at = new Date(0)
const ISO = at.toISOString()
const row = { id: 'a', secret: 's' }
const id = { id: 'a' }
const Id = z.object({ id: z.string() })
const ValibotId = v.object({ id: v.string() })
const ArkId = type({ id: 'string' })
const Tree = z.object({
  id: z.string(),
  get next() {
    return Tree.optional()
  },
})
const ValibotTree: v.GenericSchema = v.object({
  id: v.string(),
  next: v.optional(v.lazy(() => ValibotTree)),
})
const ArkTree = scope({ tree: { id: 'string', 'next?': 'tree' } }).export().tree
const tree = { ...row, next: { ...row, next: row } }
const prunedTree = { ...id, next: { ...id, next: id } }

class Entity {
  readonly secret = 's'
  get id(): string {
    return 'a'
  }
}

/** The schema as it would be in a library that Holdfast does not know. */
function fromOtherLibrary(schema: Schema): Schema {
  return { '~standard': { ...schema['~standard'], vendor: 'other' } }
}

const sent: Readonly<Record<string, readonly [Schema, value: unknown, json: unknown]>> = {
  'Zod Mini': [mini.object({ id: mini.string() }), row, id],
  'a loose Zod object': [z.looseObject({ a: Id }), { a: row, b: row }, { a: id, b: row }],
  'a loose Valibot object': [v.looseObject({ a: ValibotId }), { a: row, b: 1 }, { a: id, b: 1 }],
  'a catchall': [z.object({}).catchall(Id), { a: row }, { a: id }],
  'an ArkType pattern key': [type({ '[/^x/]': 'string' }), { x1: 'a', secret: 's' }, { x1: 'a' }],
  'an ArkType narrow': [ArkId.narrow(() => true), row, id],
  'an ArkType variadic tuple': [
    type(['string', '...', 'number[]', ArkId]),
    ['a', 1, row],
    ['a', 1, id],
  ],
  'extra items of a Valibot tuple': [v.tuple([v.string()]), ['a', 's'], ['a']],
  'a recursive Zod schema': [Tree, tree, prunedTree],
  'a recursive Valibot schema': [ValibotTree, tree, prunedTree],
  'a recursive ArkType schema': [ArkTree, tree, prunedTree],
  'z.json()': [z.json(), { a: [row, null] }, { a: [row, null] }],
  'a Zod intersection': [
    z.strictObject(Id.shape).and(z.object({ n: z.int() })),
    { ...id, n: 1 },
    { ...id, n: 1 },
  ],
  'a Valibot intersection': [
    v.intersect([ValibotId, v.object({ n: v.number() })]),
    { ...row, n: 1 },
    { ...id, n: 1 },
  ],
  'a field of another option': [
    z.union([Id.extend({ secret: z.string(), n: z.int() }), Id]),
    row,
    id,
  ],
  'an option that a refinement rules out': [
    z.union([Id.extend({ secret: z.string() }).refine(() => false), Id]),
    row,
    id,
  ],
  'strict options': [
    z.union([z.strictObject(Id.shape), Id.extend({ secret: z.string() })]),
    row,
    row,
  ],
  'a Valibot variant': [
    v.variant('id', [
      v.object({ id: v.literal('b'), secret: v.string() }),
      v.object({ id: v.literal('a') }),
    ]),
    row,
    id,
  ],
  'overlapping ArkType options': [ArkId.or({ n: 'number' }), { ...row, n: 1 }, { ...id, n: 1 }],
  'an asynchronous discriminated union': [
    z.discriminatedUnion('id', [
      z.object({ id: z.literal('b'), secret: z.string() }),
      z.object({ id: z.literal('a') }).refine(async () => true),
    ]),
    row,
    id,
  ],
  'preprocessing that reads declared fields': [z.preprocess((value) => value, Id), row, id],
  'a Valibot pipe from unknown': [v.pipe(v.unknown(), ValibotId), row, id],
  'a Date for a preprocessed date': [
    z.preprocess((text) => new Date(String(text)), z.date()),
    at,
    ISO,
  ],
  'a Date that preprocessing passes through': [
    z.object({
      at: z.preprocess((value) => (value === '' ? undefined : value), z.date().optional()),
    }),
    { at },
    { at: ISO },
  ],
  'a Date in a preprocessed object': [
    z.preprocess((value) => value ?? {}, z.object({ at: z.date() })),
    { ...row, at },
    { at: ISO },
  ],
  'dates in both parts of an intersection': [
    z.object({ a: z.object({ x: z.date() }) }).and(z.object({ a: z.object({ y: z.date() }) })),
    { a: { x: at, y: at } },
    { a: { x: ISO, y: ISO } },
  ],
  'arrays in ArkType JSON': [
    type('object.json'),
    { a: [1, { b: [ISO] }] },
    { a: [1, { b: [ISO] }] },
  ],
  'undefined for a Valibot default': [
    v.object({
      a: v.pipe(
        v.optional(v.string(), 'x'),
        v.transform((a) => a.length),
      ),
    }),
    { a: undefined },
    {},
  ],
  'a nullable ArkType Date': [type({ at: 'Date | null' }), { at }, { at: ISO }],
  'a Date for an ArkType timestamp': [type('string.date.iso.parse'), at, ISO],
  'a class instance with declared fields': [Id, new Entity(), id],
  'an undeclared __proto__': [Id, JSON.parse('{"id":"a","__proto__":{}}'), id],
  'a transform that modifies its argument': [
    z.any().transform((value) => Object.assign(value, { n: value.n * 100 })),
    { n: 5 },
    { n: 5 },
  ],
  'another library': [
    fromOtherLibrary(z.array(Id.extend({ at: z.coerce.date() }))),
    [{ ...row, at }],
    [{ ...id, at: ISO }],
  ],
}

for (const [name, [schema, value, json]] of Object.entries(sent)) {
  test(`undeclared-fields-are-never-sent: exactly the declared fields are sent for ${name}`, async () => {
    const result = await serialize(schema, value, 'event')

    if (result.issues !== undefined) assert.fail(describeIssues(result.issues))
    assert.deepEqual(jsonOf(result), json)
    assert.deepEqual(Reflect.get(await validate(schema, json), 'value'), result.parsed)
  })
}

const rejected: Readonly<Record<string, readonly [Schema, value: unknown, message: RegExp]>> = {
  'an undeclared field of a strict object': [
    z.strictObject(Id.shape).catch(id),
    row,
    /^secret: .*strict/,
  ],
  'an undeclared field that ArkType rejects': [
    ArkId.onUndeclaredKey('reject'),
    row,
    /^secret: .*strict/,
  ],
  'an object that `catch` would replace': [z.string().catch(''), row, /does not declare an object/],
  'preprocessing that reads an undeclared field': [
    z.preprocess((value) => ({ id: Object(value).secret }), Id),
    row,
    /Declare its input/,
  ],
  'an asynchronous union without a discriminator': [
    z.union([Id.extend({ secret: z.string() }).refine(async () => false), Id]),
    row,
    /distinct literal field/,
  ],
  'a value that would match another option': [
    z.union([z.object({ secret: z.int().optional() }), Id]),
    row,
    /matches another option/,
  ],
  'a Date that would arrive as a string': [z.union([z.string(), z.date()]), at, /another option/],
  'a string that would arrive as a Date': [z.union([z.date(), z.string()]), ISO, /another option/],
  'a Date in an unchecked value': [unchecked(), { at }, /^at: this Date/],
  'a Date for a day': [z.object({ day: z.iso.date() }), { day: at }, /^day: .*ISO timestamp/],
  'an invalid Date': [z.coerce.date(), new Date(Number.NaN), /Date is invalid/],
  'a declared Set': [v.object({ tags: v.set(v.string()) }), { tags: new Set() }, /^tags: .*a Set/],
  'a Map for a record': [z.record(z.string(), z.int()), new Map(), /a Map/],
  'undefined for a required Zod key': [
    z.object({ a: z.union([z.string(), z.undefined()]) }),
    { a: undefined },
    /^a: .*Declare the key as optional/,
  ],
  'undefined for a required Valibot key in a union': [
    v.union([v.object({ a: v.undefinedable(v.string()) }), ValibotId]),
    { a: undefined },
    /^a: .*Declare the key as optional/,
  ],
  'undefined for a required ArkType key': [
    type({ a: 'string | undefined' }),
    { a: undefined },
    /^a: .*Declare the key as optional/,
  ],
  'undefined that Valibot would not transform': [
    v.object({
      a: v.pipe(
        v.optional(v.string()),
        v.transform((a) => a ?? 'x'),
      ),
    }),
    { a: undefined },
    /^a: .*Omit the key or send a value/,
  ],
  'undefined that ArkType would not transform': [
    type({ 'a?': type('string | undefined').pipe((a) => a ?? 'x') }),
    { a: undefined },
    /^a: .*Omit the key or send a value/,
  ],
  'undefined that ArkType would replace with a default': [
    type({ a: 'string | undefined = "x"' }),
    { a: undefined },
    /^a: .*Omit the key or send a value/,
  ],
  'a missing await': [Id.partial(), Promise.resolve(id), /Await it/],
  'undefined that would arrive as null': [z.string().nullable().default('a'), undefined, /as null/],
  'a reshaped object of another library': [
    fromOtherLibrary(Id.transform((value) => ({ key: value.id }))),
    row,
    /declared fields are unknown/,
  ],
}

for (const [name, [schema, value, message]] of Object.entries(rejected)) {
  test(`${name} is rejected`, async () => {
    const { issues = [] } = await serialize(schema, value, 'event')

    assert.match(describeIssues(issues), message)
  })
}

test('only a valid timestamp with a time zone becomes a Date', async () => {
  assert.deepEqual(await validate(z.date(), '1970-01-01T01:00:00+01:00'), { value: at })
  const wrong = ['2026-02-30T00:00:00Z', '2026-01-01T00:00:00', '2026-01-01', '1', 0]

  const verdicts = await Promise.all(wrong.map(async (each) => validate(z.date(), each)))

  assert.ok(verdicts.every(({ issues }) => issues !== undefined))
})

test('a parsed result that JSON cannot hold is not sent to a receiver without the schema', () => {
  const { issues = [] } = parsedAsData({ text: '{"tags":[]}', parsed: { tags: new Set() } })

  assert.match(describeIssues(issues), /^tags: JSON cannot hold a Set/)
})

test('an undeclared field does not change the idempotency key of a repeated call', () => {
  const bank = contract('bank', { pay: command({ input: Id, idempotencyKey: 'from-caller' }) })
  const { pay } = edge(bank, { deadline: '1s' })
  const keyOf = (input: unknown): unknown =>
    new IdempotencyKeyDeriver({ scope: 'scope', id: 'id' }).withKey(pay, input, {}).idempotencyKey

  assert.equal(keyOf(row), keyOf(id))
  assert.notEqual(keyOf(id), keyOf({ id: 'b' }))
})

const day = Temporal.PlainDate.from('2027-03-01')
const Day = z.instanceof(Temporal.PlainDate)
const toDay = (value: unknown): Temporal.PlainDate => Temporal.PlainDate.from(String(value))

for (const [name, schema] of Object.entries<Schema>({
  'Zod 3': z3.instanceof(Temporal.PlainDate),
  'Zod Mini': mini.instanceof(Temporal.PlainDate),
  'a preprocessing step': z.preprocess(toDay, Day),
  'a union whose other option converts text': z.union([Day, z.string().transform(toDay)]),
  'a union with null': type.instanceOf(Temporal.PlainDate).or('null'),
}))
  test(`a Temporal value is sent as its text, and arrives as itself with ${name}`, async () => {
    const result = await serialize(schema, day, 'event')
    if (result.issues !== undefined) assert.fail(describeIssues(result.issues))

    assert.equal(result.text, '"2027-03-01"')
    assert.equal(showTemporal(result.parsed), showTemporal(day))
  })

test('a Temporal value that would arrive as another type is rejected with the fix', async () => {
  const rows = [
    [z.string(), day, 'stored', /would arrive as a string. Declare its class/],
    [z.any(), day, 'event', /would arrive as a string. Declare its class/],
    [z.custom(), day, 'input', /would arrive as a string/],
    [z.date(), day, 'stored', /declares a Date, but this is a Temporal.PlainDate/],
    [z.instanceof(Temporal.Instant), day, 'event', /declares a Temporal.Instant/],
    [Day, '2027-03-01', 'stored', /but this is a string. Send a Temporal.PlainDate/],
    [z.union([Day, z.string()]), day, 'event', /looks the same as another option/],
  ] as const
  for (const [schema, value, destination, message] of rows)
    assert.match(
      describeIssues((await serialize(schema, value, destination)).issues ?? []),
      message,
    )
})

test('received text does not become a Temporal value that would drop a part of it, or that no check asks for', async () => {
  const AnyObject = z.custom((value) => typeof value === 'object')

  assert.ok((await validate(Day, '2027-03-01T10:00')).issues)
  assert.ok((await validate(Day, '2027-02-30')).issues)
  assert.ok((await validate(AnyObject, '2027-03-01')).issues)
})

test('an external service gets a Temporal value as its text', async () => {
  const result = await serialize(z.tuple([Day, z.any()]), [day, day], 'external input')
  if (result.issues !== undefined) assert.fail(describeIssues(result.issues))

  assert.deepEqual(parsedAsData(result), { json: ['2027-03-01', '2027-03-01'] })
})
