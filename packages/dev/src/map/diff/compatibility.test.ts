/**
 * Tests for the detection of breaking contract changes. Each breaking change is paired with a
 * similar compatible one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import {
  command,
  contract,
  type Operations,
  query,
} from '../../../../../src/calls/model/contract.ts'
import { event } from '../../../../../src/core/model/event.ts'
import { compensation } from '../../../../../src/calls/model/compensation.ts'
import { edge } from '../../../../../src/calls/model/edge.ts'
import { service } from '../../../../../src/services/model/service.ts'
import { sql } from '../../../../../src/core/model/executor.ts'
import { system, type System } from '../../../../../src/services/model/system.ts'
import { subscribe } from '../../../../../src/core/model/subscription.ts'
import { findBreakingChanges } from './compatibility.ts'
import type { JsonObject } from '../json-schema.ts'
import { findSchemaMismatches } from './schema-compatibility.ts'
import { openToAnyone } from '../../../../../test/support/authorize.ts'

const db = sql({ migrations: new URL('file:///nowhere/') })

/**
 * Builds a system in which `shop` has the given operations, and `web` calls it and subscribes to
 * `sold`.
 */
function shop(operations: Operations, hasPrincipal = false): System {
  const principal = z.object({ id: z.string() })
  const named = hasPrincipal
    ? contract('shop', operations, { principal })
    : contract('shop', operations)
  const { '~contract': declared } = named
  const sold = declared.operations['sold']
  const subscriptions = sold?.kind === 'event' ? [subscribe(sold, () => undefined)] : []
  // The operations differ in each test, so the handlers cannot be typed.
  const handle = Object.fromEntries(
    Object.entries(operations).flatMap(([name, { kind }]) =>
      kind === 'event' ? [] : [[name, () => undefined]],
    ),
  )
  return system('shop', {
    services: [
      service(named, db, { authorize: openToAnyone(named) as never, handlers: handle as never }),
      service(contract('web', {}), db, {
        handlers: {},
        uses: [edge(named, { deadline: '1s', only: 'all' })],
        subscriptions,
      }),
    ],
  })
}

/** Returns each breaking change as `kind: message`. */
function changes(before: Operations, after: Operations): readonly string[] {
  return findBreakingChanges(shop(before), shop(after)).map(
    ({ kind, message }) => `${kind}: ${message}`,
  )
}

const Order = z.object({ id: z.string(), note: z.string().max(20).optional() })
const buy = (input: z.ZodObject, output: z.ZodType = Order): Operations => ({
  buy: command({ input, output, idempotencyKey: 'from-caller' }),
})

function statuses(...all: readonly [string, ...string[]]): Operations {
  return buy(Order, z.object({ status: z.enum(all) }))
}

function collectionsOf(inner: z.ZodType): Operations {
  return buy(z.object({ list: z.array(inner), record: z.record(z.string(), inner) }))
}

function withRefusals(refuses: Readonly<Record<string, z.ZodType>>): Operations {
  return { buy: command({ input: Order, refuses }) }
}

function withKey(
  idempotencyKey: ((input: { readonly id: string }) => string) | 'from-caller',
): Operations {
  return { buy: command({ input: z.object({ id: z.string() }), idempotencyKey }) }
}

/** Returns a key function with a long source text that ends in `end`. */
function longRule(end: string): (input: { readonly id: string }) => string {
  return Object.assign((input: { readonly id: string }) => input.id, {
    toString: () => 'x'.repeat(300) + end,
  })
}

function unionOf(...all: readonly [z.ZodObject, ...z.ZodObject[]]): JsonObject {
  return z.toJSONSchema(z.union(all))
}

test('adding an optional input field or widening a bound is compatible', () => {
  const wider = Order.extend({ gift: z.boolean().optional(), note: z.string().max(99).optional() })

  assert.deepEqual(changes(buy(Order), buy(wider)), [])
})

test('a narrowed input is reported for each field', () => {
  const narrower = z.object({ id: z.int(), note: z.string().max(9).optional(), cents: z.int() })

  assert.deepEqual(changes(buy(Order), buy(narrower)), [
    'input-narrowed: the input field `cents` is now required',
    'input-narrowed: the input field `id` rejects previously valid values: string, not integer',
    'input-narrowed: the input field `note` rejects previously valid values: maxLength 20, not 9',
  ])
})

test('a minimum may be lowered but not raised, and a new format is reported once', () => {
  const atLeast = (min: number): Operations => buy(z.object({ n: z.int().min(min) }))
  const [text, uuid] = [z.object({ id: z.string() }), z.object({ id: z.uuid() })]

  assert.deepEqual(changes(atLeast(5), atLeast(2)), [])
  assert.deepEqual(changes(atLeast(2), atLeast(5)), [
    'input-narrowed: the input field `n` rejects previously valid values: minimum 2, not 5',
  ])
  assert.deepEqual(changes(buy(text), buy(uuid)), [
    'input-narrowed: the input field `id` rejects previously valid values: format none, not "uuid"',
  ])
})

test('removing an input field is breaking only if the object is strict', () => {
  const less = z.object({ id: z.string() })

  assert.deepEqual(changes(buy(Order), buy(less)), [])
  assert.deepEqual(changes(buy(Order), buy(less.strict())), [
    'input-narrowed: the input field `note` is no longer accepted',
  ])
})

test('array items and record values are compared', () => {
  assert.deepEqual(changes(collectionsOf(z.int()), collectionsOf(z.number())), [])
  assert.deepEqual(changes(collectionsOf(z.number()), collectionsOf(z.int())), [
    'input-narrowed: the input field `list[]` rejects previously valid values: number, not integer',
    'input-narrowed: the input field `record.*` rejects previously valid values: number, not integer',
  ])
})

test('removing a default makes an input field required', () => {
  const [filled, sent] = [z.boolean().default(false), z.boolean()]

  assert.deepEqual(
    changes(buy(Order.extend({ gift: filled })), buy(Order.extend({ gift: sent }))),
    ['input-narrowed: the input field `gift` is now required'],
  )
})

test('removing a service breaks its callers', () => {
  const before = shop({ get: query({ input: Order, output: Order }) })
  const [found] = findBreakingChanges(before, system('empty', { services: [] }))

  assert.deepEqual(
    [found?.kind, found?.location, found?.affected],
    ['contract-removed', 'shop.get', ['web']],
  )
})

test('a response may gain fields but not lose them', () => {
  const more = Order.extend({ cents: z.int() })

  assert.deepEqual(changes(buy(Order, Order), buy(Order, more)), [])
  assert.deepEqual(changes(buy(Order, more), buy(Order, Order)), [
    'output-widened: `cents` of the response may now be missing',
  ])
})

test('a new default is compatible in an input, but an old caller does not apply it to an output', () => {
  const defaulted = Order.extend({ gift: z.boolean().default(false) })

  assert.deepEqual(changes(buy(Order), buy(defaulted)), [])
  assert.deepEqual(
    changes(buy(Order, Order.extend({ gift: z.boolean() })), buy(Order, defaulted)),
    ['output-widened: `gift` of the response may now be missing'],
  )
})

test('adding an enum value to a response is breaking, and removing one is not', () => {
  assert.deepEqual(changes(statuses('paid'), statuses('paid', 'lost')), [
    'output-widened: `status` of the response may have a value that old consumers reject: "lost"',
  ])
  assert.deepEqual(changes(statuses('paid', 'lost'), statuses('paid')), [])
})

test('adding a refusal is breaking, and removing one is not', () => {
  const broke = z.object({ reason: z.string() })

  assert.deepEqual(changes(withRefusals({}), withRefusals({ broke })), [
    'refusal-added: the refusal `broke` was added',
  ])
  assert.deepEqual(changes(withRefusals({ broke }), withRefusals({})), [])
})

test('changing the key, the kind or the route of an operation is breaking', () => {
  const at = (route: `GET /${string}`): Operations => ({
    get: query({ input: Order, output: Order, http: { route } }),
  })
  const input = z.object({ id: z.string() })

  assert.match(
    changes(
      withKey((i) => i.id),
      withKey('from-caller'),
    ).join(),
    /^key-changed: .* to the caller's key$/,
  )
  assert.match(changes(at('GET /a'), at('GET /b')).join(), /^route-changed: .*`GET \/a`.*`GET \/b`/)
  assert.deepEqual(changes({ buy: command({ input }) }, { buy: query({ input, output: Order }) }), [
    'kind-changed: the command is now a query',
  ])
})

test('changing the status of a business error, a header or form support breaks public clients', () => {
  const shape = { input: z.object({ locale: z.string() }), refuses: { gone: z.null() } }
  const route = 'POST /a'
  const before = {
    buy: command({ ...shape, http: { route, headers: { locale: 'X-A' }, form: true } }),
  }
  const after = {
    buy: command({
      ...shape,
      http: { route, headers: { locale: 'x-b' }, errorStatus: { gone: 410 } },
    }),
  }

  assert.deepEqual(changes(before, before), [])
  assert.deepEqual(changes(before, after), [
    'route-changed: the status of `gone` changed from 422 to 410',
    'route-changed: the source of `locale` changed from the header `x-a` to the header `x-b`',
    'route-changed: the route no longer accepts forms',
  ])
})

test('narrowing a shared schema is breaking in an input, but not in an output', () => {
  const Cents = z.int().min(0).meta({ id: 'Cents' })
  const [any, some] = [z.object({ cents: Cents }), z.object({ cents: Cents.min(100) })]

  assert.deepEqual(changes(buy(any), buy(some)), [
    'input-narrowed: the input field `cents` rejects previously valid values: minimum 0, not 100',
  ])
  assert.deepEqual(changes(buy(Order, any), buy(Order, some)), [])
})

test('adding a field to a strict response is breaking', () => {
  const [less, more] = [z.strictObject({}), z.strictObject({ cents: z.int() })]

  assert.deepEqual(changes(buy(Order, less), buy(Order, more)), [
    'output-widened: `cents` of the response may have a value that old consumers reject: no value is allowed here',
  ])
})

test('long key functions are compared in full, although they are shown truncated', () => {
  assert.deepEqual(changes(withKey(longRule('a')), withKey(longRule('a'))), [])
  assert.match(
    changes(withKey(longRule('a')), withKey(longRule('b'))).join(),
    /^key-changed: the key changed from `x{199}…` to a function that differs after the part shown$/,
  )
})

test('each breaking change lists the affected consumers', () => {
  const before: Operations = {
    get: query({ input: Order, output: Order, http: { route: 'GET /orders' } }),
    sold: event({ payload: Order }),
    lost: event({ payload: Order }),
  }
  const moved = query({ input: Order, output: Order, http: { route: 'GET /orders', status: 203 } })

  const found = [
    ...findBreakingChanges(shop(before), shop({})),
    ...findBreakingChanges(shop(before), shop({ ...before, get: moved })),
  ]

  assert.deepEqual(
    found.map(({ kind, location, affected }) => [kind, location, ...affected]),
    [
      ['operation-removed', 'shop.get', 'web', 'external clients'],
      ['operation-removed', 'shop.sold', 'web'],
      ['operation-removed', 'shop.lost'],
      ['route-changed', 'shop.get', 'external clients'],
    ],
  )
})

function soldEvent(payload: z.ZodType, options: Omit<Parameters<typeof event>[0], 'payload'> = {}) {
  return { sold: event({ payload, ...options }) }
}

test('payload-is-fixed-per-version: a new default in an event breaks old subscribers, because events are sent as emitted', () => {
  const [sent, filled] = [
    z.object({ priority: z.int() }),
    z.object({ priority: z.int().default(0) }),
  ]

  assert.deepEqual(changes(soldEvent(sent), soldEvent(filled)), [
    'payload-widened: `priority` of the event may now be missing',
  ])
})

test('payload-is-fixed-per-version: a new required field in an event needs a new version with an upcaster', () => {
  const [less, more] = [z.object({ id: z.string() }), z.object({ id: z.string(), cents: z.int() })]
  const upcast = { 1: (old: unknown) => ({ ...Object(old), cents: 0 }) }

  assert.deepEqual(changes(soldEvent(less), soldEvent(more)), [
    'payload-narrowed: `cents` of the event is now required, but events in flight may lack it',
  ])
  assert.deepEqual(changes(soldEvent(less), soldEvent(more, { version: 2 })), [
    'payload-narrowed: events of version 1 may still arrive, and version 2 has no upcaster for them',
  ])
  assert.deepEqual(changes(soldEvent(less), soldEvent(more, { version: 2, upcast })), [])
})

test('a schema without a JSON form is reported as unclear', () => {
  const tagged = buy(z.object({ tags: z.set(z.string()) }), z.object({}))

  assert.deepEqual(changes(tagged, tagged), [
    'unclear: the input schema was not compared, because zod cannot convert it to JSON Schema',
  ])
})

test('incomparable-schema-is-unclear: keywords that cannot be compared are a mismatch, and comparing recursive schemas terminates', () => {
  const Tree = z.object({
    name: z.string(),
    get children() {
      return z.array(Tree)
    },
  })
  const shape = z.toJSONSchema(Tree)
  const longer = z.toJSONSchema(Tree.extend({ name: z.string().min(2) }))

  assert.deepEqual(findSchemaMismatches({ not: { type: 'null' } }, { not: {} }), [
    { at: '', kind: 'unclear', detail: '`not`' },
  ])
  assert.deepEqual(findSchemaMismatches({ $ref: 'http://elsewhere' }, {})[0]?.kind, 'unclear')
  assert.deepEqual(findSchemaMismatches(shape, shape), [])
  assert.deepEqual(findSchemaMismatches(shape, longer)[0], {
    at: 'name',
    kind: 'bound',
    detail: 'minLength none, not 2',
  })
})

function money(max: number): z.ZodType {
  return z.int().max(max).meta({ id: 'Money' })
}

test('recursion-is-assumed-compatible: a rejected union variant does not affect the next one', () => {
  const before = z.object({ amount: money(100) })
  const capped = money(10)
  const after = z.union([
    z.object({ amount: capped, currency: z.string() }),
    z.object({ amount: capped }),
  ])

  assert.deepEqual(findSchemaMismatches(z.toJSONSchema(before), z.toJSONSchema(after)), [
    { at: 'amount', kind: 'bound', detail: 'maximum 100, not 10' },
  ])
})

test('recursion-is-assumed-compatible: a result that relied on an incompatible recursive reference is recomputed', () => {
  const [node, leaf] = [{ $ref: '#/$defs/node' }, { $ref: '#/$defs/leaf' }]
  const sized = (maximum: number): JsonObject => ({
    node: { type: 'object', properties: { leaf, size: { type: 'integer', maximum } } },
    leaf: { type: 'object', properties: { up: node } },
  })
  const far = { type: 'object', properties: { node }, required: ['a', 'b', 'c'] }
  const near = { type: 'object', properties: { leaf } }

  assert.deepEqual(
    findSchemaMismatches(
      { $defs: sized(9), type: 'object', properties: { node, leaf } },
      { $defs: sized(5), anyOf: [far, near] },
    ),
    [{ at: 'leaf.up.size', kind: 'bound', detail: 'maximum 9, not 5' }],
  )
})

test('a union variant is compared with the variant that has the same discriminator', () => {
  const card = z.object({ by: z.literal('card'), number: z.string() })
  const cash = z.object({ by: z.literal('cash') })
  assert.deepEqual(findSchemaMismatches(unionOf(card), unionOf(card, cash)), [])
  assert.deepEqual(
    findSchemaMismatches(
      unionOf(card, cash),
      unionOf(card.extend({ cvc: z.int(), name: z.string(), zip: z.string() }), cash),
    ),
    [
      { at: 'cvc', kind: 'missing', detail: '' },
      { at: 'name', kind: 'missing', detail: '' },
      { at: 'zip', kind: 'missing', detail: '' },
    ],
  )
})

test('adding a compensation is compatible, but changing what a command undoes is not', () => {
  const keyed = command({ input: z.object({}), idempotencyKey: 'from-caller' })
  const before = { book: keyed, hold: keyed, undo: compensation('book') }

  assert.deepEqual(changes({ book: keyed }, before), [])
  assert.deepEqual(changes(before, { ...before, undo: compensation('hold') }), [
    'compensation-changed: the command was the compensation of `book` and is now the compensation of `hold`',
  ])
  assert.deepEqual(changes(before, { ...before, undo: keyed }), [
    'compensation-changed: the command was the compensation of `book` and is now an ordinary command',
  ])
})

test('adding a principal changes the scope of a key, unless the command keeps it', () => {
  const keyed = { input: Order, idempotencyKey: ({ id }: { readonly id: string }) => id }
  const before = shop({ buy: command(keyed) })
  const messages = (operations: Operations): readonly string[] =>
    findBreakingChanges(before, shop(operations, true)).map(({ message }) => message)

  assert.deepEqual(messages({ buy: command({ ...keyed, idempotencyScope: 'principal' }) }), [
    'the scope of the idempotency key changed from `service` to `principal`, so earlier keys are not recognized',
  ])
  assert.deepEqual(messages({ buy: command({ ...keyed, idempotencyScope: 'service' }) }), [])
})
