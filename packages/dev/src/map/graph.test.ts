import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../../src/core/base/errors/error.ts'
import { contract, query } from '../../../../src/calls/model/contract.ts'
import { event } from '../../../../src/core/model/event.ts'
import { edge } from '../../../../src/calls/model/edge.ts'
import { voidSchema } from '../../../../src/core/model/schema.ts'
import { service } from '../../../../src/services/model/service.ts'
import { sql } from '../../../../src/core/model/executor.ts'
import { system } from '../../../../src/services/model/system.ts'
import { subscribe } from '../../../../src/core/model/subscription.ts'
import { chain, buildSystem } from '../../../../test/support/map-systems.ts'
import { pay, payments } from '../../../../test/support/payments.ts'
import { type Graph, buildGraph } from './graph.ts'
import { keyName } from './render/key-name.ts'

function handler(graph: Graph, name: string): Graph['handlers'][number] {
  const found = graph.handlers.find((each) => each.name === name)
  assert.ok(found !== undefined, `the graph has ${name}`)
  return found
}

const plan = {
  orders: { calls: { stock: {} }, route: 'GET /orders' },
  stock: {},
  mail: { subscribesTo: ['orders'] },
} as const

test('the graph contains every declared edge with its enforced policy', () => {
  const { calls, events, services, stores } = buildGraph(buildSystem(plan))

  assert.deepEqual(
    calls.map(({ name, policy }) => [name, policy.deadlineMs, policy.attemptsMax]),
    [['orders>stock.get', 1_000, 3]],
  )
  assert.deepEqual(
    events.map(({ name }) => name),
    ['orders>mail.sent'],
  )
  assert.deepEqual(
    services.map(({ name, store }) => [name, store]),
    [
      ['orders', 'db(orders)'],
      ['stock', 'db(stock)'],
      ['mail', 'db(mail)'],
    ],
  )
  assert.equal(stores.length, 3)
})

test('calls-need-a-prepare-phase: a handler without a prepare phase makes no calls, and one with it may call every edge of its service', () => {
  const graph = buildGraph(
    buildSystem({ ...plan, mail: { subscribesTo: ['orders'], calls: { stock: {} } } }),
  )

  assert.deepEqual(handler(graph, 'stock.get').calls, [])
  assert.deepEqual(handler(graph, 'mail<orders.sent').calls, [])
  assert.deepEqual(
    handler(graph, 'mail.get').calls.map((call) => [call.edge.name, call.times]),
    [['mail>stock.get', 1]],
  )
})

test('queries-emit-no-events: a query emits nothing, and a subscription may emit every event of its service', () => {
  const graph = buildGraph(buildSystem(plan))

  assert.deepEqual(handler(graph, 'orders.get').emits, [])
  assert.deepEqual(handler(graph, 'mail<orders.sent').emits, ['mail.sent'])
})

test('`causes` overrides the calls and events of a handler', () => {
  const graph = buildGraph(buildSystem(plan), {
    'orders.get': { calls: { 'orders>stock.get': 4 } },
    'mail<orders.sent': { emits: [] },
  })

  assert.equal(handler(graph, 'orders.get').calls[0]?.times, 4)
  assert.deepEqual(handler(graph, 'mail<orders.sent').emits, [])
})

test('an invalid entry in `causes` throws an error that names the handler', () => {
  const causes = [
    { 'orders.lost': {} },
    { 'orders.get': { calls: { 'stock>orders.get': 1 } } },
    { 'orders.get': { calls: { 'orders>stock.get': 0 } } },
    { 'mail<orders.sent': { emits: ['lost'] } },
  ]

  for (const each of causes) {
    assert.throws(
      () => buildGraph(buildSystem(plan), each),
      (error) =>
        isHoldfastError(error, 'HF_DECLARATION_INVALID') &&
        error.detail.includes(`'${Object.keys(each)[0]}'`),
    )
  }
})

const noDatabase = sql({ migrations: new URL('file:///databases/none/') })

test('an edge to an undeclared operation throws an error that names the edge', () => {
  const expected = contract('stock', { count: query({ input: voidSchema, output: voidSchema }) })
  const actual = contract('stock', { get: query({ input: voidSchema, output: voidSchema }) })
  const orders = contract('orders', { go: query({ input: voidSchema, output: voidSchema }) })
  const both = system('both', {
    services: [
      service(orders, noDatabase, {
        uses: [edge(expected, { deadline: '1s' })],
        handlers: { go: () => undefined },
      }),
      service(actual, noDatabase, { handlers: { get: () => undefined } }),
    ],
  })

  assert.throws(
    () => buildGraph(both),
    /orders>stock\.count: .*the target's contract has no query 'count'/,
  )
})

test('a subscription to an undeclared event throws an error that names the edge', () => {
  const expected = contract('orders', { placed: event({ payload: voidSchema }) })
  const actual = contract('orders', { placed: query({ input: voidSchema, output: voidSchema }) })
  const mail = contract('mail', {})
  const both = system('both', {
    services: [
      service(actual, noDatabase, { handlers: { placed: () => undefined } }),
      service(mail, noDatabase, {
        handlers: {},
        subscriptions: [subscribe(expected.placed, () => undefined)],
      }),
    ],
  })

  assert.throws(
    () => buildGraph(both),
    /orders>mail\.placed: .*'placed' is a query .*, not an event/,
  )
})

test('an edge to a missing service throws, even if the system was never validated', () => {
  const unvalidated = {
    http: { basePath: '', cors: undefined },
    name: 'lost',
    services: [],
    external: [],
    clients: [],
    eventEdges: [],
  }
  const complete = buildSystem(chain(['orders', 'stock']))

  assert.throws(
    () => buildGraph({ ...unvalidated, services: complete.services.slice(0, 1) }),
    /orders>stock\.get: .*its target is not in the system/,
  )
})

test('an external service ends the path and has no database in the graph', () => {
  const orders = contract('orders', { go: query({ input: voidSchema, output: voidSchema }) })
  const shop = system('shop', {
    services: [service(orders, noDatabase, { uses: [pay], handlers: { go: () => undefined } })],
    external: [{ name: 'payments', contract: payments, stub: undefined }],
  })
  const graph = buildGraph(shop)

  assert.deepEqual(handler(graph, 'payments.authorize').calls, [])
  assert.deepEqual(graph.services.at(-1), {
    name: 'payments',
    isExternal: true,
    team: undefined,
    store: undefined,
  })
  assert.equal(graph.calls.length, 4)
  assert.equal(graph.calls.find(({ operation }) => operation === 'ping')?.isIdempotent, false)
})

test('a key is named only if it consists of a single field', () => {
  assert.equal(
    keyName((order: { id: string }) => order.id),
    'id',
  )
  assert.equal(
    keyName(({ orderId }: { orderId: string }) => orderId),
    'orderId',
  )
  assert.equal(
    keyName((order: { a: string; b: string }) => `${order.a}:${order.b}`),
    'key',
  )
})
