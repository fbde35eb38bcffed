import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../holdfast/src/errors/index.ts'
import {
  contract,
  edge,
  event,
  voidSchema,
  query,
  service,
  sql,
  system,
  subscribe,
} from '../../../holdfast/src/model/index.ts'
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
  mail: { hears: ['orders'] },
} as const

test('the graph contains every declared edge with its enforced policy', () => {
  const { calls, events, services, stores } = buildGraph(buildSystem(plan))

  assert.deepEqual(
    calls.map(({ name, policy }) => [name, policy.deadlineMs, policy.attemptsMax]),
    [['orders>stock.ask', 1_000, 3]],
  )
  assert.deepEqual(
    events.map(({ name }) => name),
    ['orders>mail.told'],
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

test('G1: a handler without a prepare phase makes no calls, and one with it may call every edge of its service', () => {
  const graph = buildGraph(buildSystem({ ...plan, mail: { subscribesTo: ['orders'], calls: { stock: {} } } }))

  assert.deepEqual(handler(graph, 'stock.ask').calls, [])
  assert.deepEqual(handler(graph, 'mail<orders.told').calls, [])
  assert.deepEqual(
    handler(graph, 'mail.ask').calls.map(({ arrow, times }) => [arrow.name, times]),
    [['mail>stock.ask', 1]],
  )
})

test('G2: a query emits nothing, and a subscription may emit every event of its service', () => {
  const graph = buildGraph(buildSystem(plan))

  assert.deepEqual(handler(graph, 'orders.ask').emits, [])
  assert.deepEqual(handler(graph, 'mail<orders.told').emits, ['mail.told'])
})

test('`causes` overrides the calls and events of a handler', () => {
  const graph = buildGraph(buildSystem(plan), {
    'orders.ask': { calls: { 'orders>stock.ask': 4 } },
    'mail<orders.told': { emits: [] },
  })

  assert.equal(handler(graph, 'orders.ask').calls[0]?.times, 4)
  assert.deepEqual(handler(graph, 'mail<orders.told').emits, [])
})

test('an invalid entry in `causes` throws an error that names the handler', () => {
  const causes = [
    { 'orders.lost': {} },
    { 'orders.ask': { calls: { 'stock>orders.ask': 1 } } },
    { 'orders.ask': { calls: { 'orders>stock.ask': 0 } } },
    { 'mail<orders.told': { emits: ['lost'] } },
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
  const wished = contract('stock', { count: query({ input: voidSchema, output: voidSchema }) })
  const real = contract('stock', { ask: query({ input: voidSchema, output: voidSchema }) })
  const orders = contract('orders', { go: query({ input: voidSchema, output: voidSchema }) })
  const both = system('both', {
    services: [
      service(orders, noDatabase, {
        uses: [edge(wished, { deadline: '1s' })],
        handlers: { go: () => undefined },
      }),
      service(real, noDatabase, { handlers: { ask: () => undefined } }),
    ],
  })

  assert.throws(
    () => buildGraph(both),
    /orders>stock\.count: .*the target's contract has no query 'count'/,
  )
})

test('a subscription to an undeclared event throws an error that names the edge', () => {
  const wished = contract('orders', { placed: event({ payload: voidSchema }) })
  const real = contract('orders', { placed: query({ input: voidSchema, output: voidSchema }) })
  const mail = contract('mail', {})
  const both = system('both', {
    services: [
      service(real, noDatabase, { handlers: { placed: () => undefined } }),
      service(mail, noDatabase, { handlers: {}, subscriptions: [subscribe(wished.placed, () => undefined)] }),
    ],
  })

  assert.throws(() => buildGraph(both), /orders>mail\.placed: .*'placed' is a query .*, not an event/)
})

test('an edge to a missing service throws, even if the system was never validated', () => {
  const lost = { name: 'lost', services: [], external: [], eventEdges: [] }
  const alone = buildSystem(chain(['orders', 'stock']))

  assert.throws(
    () => buildGraph({ ...lost, services: alone.services.slice(0, 1) }),
    /orders>stock\.ask: .*its target is not in the system/,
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
    isForeign: true,
    team: undefined,
    store: undefined,
  })
  assert.equal(graph.calls.length, 4)
  assert.equal(graph.calls.find(({ operation }) => operation === 'ping')?.isRepeatable, false)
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
