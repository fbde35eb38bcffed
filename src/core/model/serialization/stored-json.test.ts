import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { showTemporal, TEMPORAL_VALUES } from '../../../../test/support/temporal.ts'
import { type } from 'arktype'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { toDate } from '../../base/world/timestamp.ts'
import { jobValues } from '../../jobs/values.ts'
import type { Schema } from '../schema.ts'
import { unchecked } from '../unchecked.ts'

const UNTYPED = unchecked()
const at = toDate(5)
const opaque = (schema: Schema): Schema => ({ '~standard': schema['~standard'] })

const write = async (schema: Schema, value: unknown): Promise<string | null> =>
  (await jobValues.serializeBounded(schema, value, 'it')).text ?? null
const read = (schema: Schema, text: string | null): Promise<unknown> =>
  jobValues.parseStored(schema, { version: 1, upcast: {} }, text, 1, 'it')
const store = async (value: unknown, writer: Schema = UNTYPED, reader = writer): Promise<unknown> =>
  read(reader, await write(writer, value))

class Entity {
  id = 7n
  at = at
  onSave = (): void => {}
  get label(): string {
    return `#${this.id}`
  }
}

class Decimal {
  digits = [1, 5]
  toJSON(): string {
    return this.digits.join('.')
  }
}

class Money {
  readonly #cents = 1
  format(): string {
    return String(this.#cents)
  }
}

class Invoice extends Money {
  readonly currency = 'EUR'
}

class Secret {
  readonly #value = 1
  get value(): number {
    return this.#value
  }
}

for (const [library, schema] of Object.entries({
  'no schema': UNTYPED,
  'Zod 4': z.object({ data: z.any() }),
  'a union': z.union([z.object({ data: z.null() }), z.object({ data: z.unknown() })]),
  'a record': z.record(z.string(), z.unknown()),
  'Zod 3': z3.object({ data: z3.unknown() }),
  Valibot: v.object({ data: v.any() }),
  ArkType: type({ data: 'unknown' }),
  'another library': opaque(z.object({ data: z.any() })),
}))
  test(`untyped values arrive as plain data with ${library}`, async () => {
    const error = Object.assign(new TypeError('no', { cause: at }), { code: 1, stack: 'here' })
    const same = [at, -12n, NaN, -Infinity, undefined, '\0\uD83D', JSON.parse('{"__proto__":{}}')]
    for (const [data, expected] of [
      [same, same],
      [new Entity(), { id: 7n, at }],
      [new Decimal(), '1.5'],
      [new URL('https://a.test/'), 'https://a.test/'],
      [Buffer.from([1]), { type: 'Buffer', data: [1] }],
      [error, { name: 'TypeError', message: 'no', stack: 'here', cause: at, code: 1 }],
      [runInNewContext('({ list: [new Date(5)], absent: undefined })'), { list: [at] }],
    ])
      assert.deepEqual(await store({ data }, schema), { data: expected })
    const data = TEMPORAL_VALUES
    assert.deepEqual(showTemporal(await store({ data }, schema)), showTemporal({ data }))
  })

test('an invalid date, an absent input, a declared bigint and an instance as a record are stored', async () => {
  assert.equal(Object(await store(toDate(NaN))).getTime(), NaN)
  assert.equal(await store(undefined), undefined)
  for (const schema of [z.object({ id: z.bigint(), at: z.date() }), z.record(z.string(), z.any())])
    assert.deepEqual(await store(new Entity(), schema), { id: 7n, at })
})

test('a getter that a loose object declares is stored', async () => {
  const schema = z.looseObject({ label: z.string().default('') })

  assert.deepEqual(await store(new Entity(), schema), { id: 7n, at, label: '#7' })
})

test('a value whose content would be lost is rejected with its path', async () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  await assert.rejects(store(toDate), /is a function/)
  const containers = [new Set([1]), runInNewContext('new Map()'), new Uint8Array(1), new Headers()]
  for (const item of [...containers, /a/, Promise.resolve(), new Secret(), new Money(), cycle])
    await assert.rejects(store({ list: [item] }), /list\.0.*(would lose its content|circular)/)
})

test('an instance with public and private fields is rejected, unless the private members are methods', async () => {
  class Counter {
    count = 1
    next = (): number => this.#add(1)
    #add(step: number): number {
      return this.count + step
    }
  }

  await assert.rejects(store(new Invoice()), /Invoice would lose its content.*toJSON/)
  assert.deepEqual(await store(new Counter()), { count: 1 })
})

test('the depth and the expansion of shared references are bounded', async () => {
  const limits = [
    [40, /more than 1048576 bytes/],
    [10_000, /500 levels/],
  ] as const
  for (const [levels, message] of limits) {
    const value = Array.from({ length: levels }).reduce((inner) => [inner, inner], 0)
    await assert.rejects(store(value), message)
  }
})

test('payloads-cannot-imitate-marks: JSON is stored as it is, and is read unchanged even if it imitates a mark', async () => {
  const imitation = fc.constantFrom(
    '12',
    'NaN',
    'undefined',
    at.toISOString(),
    '1\\u0032',
    '"1\\u0032"',
    '~date',
    ...TEMPORAL_VALUES.map(String),
    '2027\\u002d03-01',
    '"2027\\u002d03-01"',
  )
  const json = fc.array(fc.oneof(fc.jsonValue(), imitation, fc.dictionary(imitation, imitation)))
  await fc.assert(
    fc.property(json, async (generated) => {
      const text = JSON.stringify(generated)
      const value: unknown = JSON.parse(text)
      assert.equal(await write(z.any(), value), text)
      assert.deepEqual(await read(z.any(), text), value)
      assert.deepEqual(await store([value, 1n]), [value, 1n])
    }),
  )
})

test('marks-preserve-the-structure: a reader that ignores marks gets a date and a bigint as strings', async () => {
  for (const schema of [UNTYPED, z.object({ at: z.date(), id: z.any() })])
    assert.deepEqual(JSON.parse((await write(schema, { at, id: 7n })) ?? ''), {
      at: at.toISOString(),
      id: '7',
    })
})

test('a deploy can add or remove a schema while a value waits', async () => {
  const value = { at, text: at.toISOString(), id: 7n }
  const typed = z.object({ at: z.date(), text: z.string(), id: z.bigint() })

  assert.deepEqual(await store(value, UNTYPED, typed), value)
  assert.deepEqual(await store(value, typed, UNTYPED), value)
  assert.deepEqual(await store(at, z.coerce.date(), UNTYPED), at)
  assert.equal(await store(at, UNTYPED, z.iso.datetime()), value.text)
  await assert.rejects(store(NaN, UNTYPED, z.string()), /does not match its schema/)
})

test('an upcaster gets a declared date as a timestamp, and an untyped one as a Date', async () => {
  const text = await write(z.tuple([z.date(), z.any()]), [at, at])
  const current = { version: 2, upcast: { 1: (old: unknown) => ({ old }) } }

  assert.deepEqual(await jobValues.parseStored(z.object({ old: z.any() }), current, text, 1, ''), {
    old: [at.toISOString(), at],
  })
})

test('another library gets a date in the form that it expects, without undeclared fields', async () => {
  const value = { at, secret: 1 }

  assert.deepEqual(await store(value, opaque(z.object({ at: z.date() })), UNTYPED), { at })
  assert.deepEqual(await store(value, opaque(z.object({ at: z.string() }))), {
    at: at.toISOString(),
  })
})

const day = Temporal.PlainDate.from('2027-03-01')

test('a Temporal value keeps the JSON that keys were derived from, and its mark never changes', async () => {
  const hebrew = day.withCalendar('hebrew')
  const text = (await write(UNTYPED, TEMPORAL_VALUES)) ?? ''

  assert.deepEqual(JSON.parse(text), TEMPORAL_VALUES.map(String))
  assert.equal(await write(UNTYPED, hebrew), String.raw`"2027\u002d03-01[u-ca=hebrew]"`)
  assert.equal(
    await write(UNTYPED, hebrew.toPlainYearMonth()),
    String.raw`"2027-02\u002d08[u-ca=hebrew]"`,
  )
  // Version 0.4 would turn a timestamp with one of its own marks into a Date.
  assert.doesNotMatch((await write(UNTYPED, TEMPORAL_VALUES[0])) ?? '', /\\u00[3-7]/)
})

test('accepted-text-stays-text: a union stores a Temporal value, a Date and their texts each as itself', async () => {
  const instant = Temporal.Instant.from('2027-03-01T10:00:00Z')
  const [Day, Instant] = [z.instanceof(Temporal.PlainDate), z.instanceof(Temporal.Instant)]
  const nested = z.union([z.object({ on: Day }), z.object({ on: z.string(), n: z.number() })])
  for (const [schema, values] of [
    [z.union([Day, Instant, z.string()]), [day, instant, String(day), String(instant)]],
    [z.union([Instant, z.date()]), [instant, at]],
    [nested, [{ on: day }, { on: String(day), n: 1 }]],
  ] as const)
    for (const value of values)
      assert.deepEqual(showTemporal(await store(value, schema)), showTemporal(value))
})

test('a default that reads the clock as a Temporal value is stored', async () => {
  let days = 0
  const schema = z.object({
    on: z.instanceof(Temporal.PlainDate).default(() => day.add({ days: days++ })),
  })
  const text = await write(schema, {})

  assert.deepEqual(showTemporal(await read(schema, text)), showTemporal(await read(schema, text)))
})

test('a transform of a Temporal value applies once', async () => {
  const schema = z.instanceof(Temporal.PlainDate).transform((each) => each.add({ days: 1 }))

  assert.equal(String(await store(day, schema)), '2027-03-02')
})

test('a Temporal value of another realm or of a polyfill arrives as the class that the schema names', async () => {
  class Polyfill {
    readonly #text: string
    constructor(text: string) {
      this.#text = text
    }
    static from = (text: string): Polyfill => new Polyfill(text)
    get [Symbol.toStringTag](): string {
      return 'Temporal.PlainDate'
    }
    toJSON(): string {
      return this.#text
    }
  }
  const polyfilled = new Polyfill('2027-03-01')

  for (const value of [polyfilled, runInNewContext('Temporal.PlainDate.from("2027-03-01")')])
    assert.ok((await store(value)) instanceof Temporal.PlainDate)
  assert.ok((await store(polyfilled, z.instanceof(Polyfill))) instanceof Polyfill)
  // The built-in class would change the name of this calendar.
  await assert.rejects(store(new Polyfill('2027-03-01[u-ca=islamicc]')), /cannot read this value/)
})

test('a ZonedDateTime keeps its exact time if the rules of its zone change', async () => {
  const text = String.raw`"2027\u002d03-01T10:00:00+05:00[Europe/Paris]"`

  assert.equal(String(await read(UNTYPED, text)), '2027-03-01T06:00:00+01:00[Europe/Paris]')
})
