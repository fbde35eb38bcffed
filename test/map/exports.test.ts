/**
 * Goal: the exported documents are what their specifications ask for, and true.
 * Method: what the official schemas (`official-schemas.test.ts`) cannot know is checked one by one, and
 * answers of a real service are held against the exported shapes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { generateAsyncApi, importOpenApi, generateOpenApi } from '../../packages/dev/src/codegen/index.ts'
import type { JsonObject } from '../../packages/dev/src/map/index.ts'
import {
  command,
  contract,
  event,
  query,
  service,
  sql,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import type { Operations } from '../../packages/holdfast/src/model/contract.ts'
import { market } from '../../examples/market/system.ts'
import { paymentsService, paymentsSystem } from '../support/payments.ts'
import { charge, paymentsShop } from '../support/payments-shop.ts'
import { findBrokenReferences } from '../support/references.ts'

/** What stands at a place of a document, as an object. */
function at(document: unknown, ...keys: readonly (string | number)[]): JsonObject {
  let found: unknown = document
  for (const key of keys) {
    assert.ok(typeof found === 'object' && found !== null, `nothing before ${key}`)
    found = Reflect.get(found, key)
  }
  assert.ok(typeof found === 'object' && found !== null, `nothing at ${keys.join(' ')}`)
  return { ...found }
}

function lone(operations: Operations): ReturnType<typeof system> {
  const handle = Object.entries(operations).flatMap(([name, { kind }]) =>
    kind === 'event' ? [] : [[name, () => undefined]],
  )
  const database = sql({ migrations: new URL('file:///nowhere/') })
  const options = { handlers: Object.fromEntries(handle) }
  // The operations are made up for each test, so no handler can be typed for them.
  return system('lone', {
    services: [service(contract('lone', operations), database, options as never)],
  })
}

/** The shape of a media type as a schema that can check; the one shape that is shared is put in. */
function shapeIn(document: JsonObject, media: JsonObject): z.ZodType {
  const shared = JSON.stringify(at(document, 'components', 'schemas', 'failure'))
  const reference = JSON.stringify({ $ref: '#/components/schemas/failure' })
  return z.fromJSONSchema(JSON.parse(JSON.stringify(media['schema']).replaceAll(reference, shared)))
}

const open = generateOpenApi(market)
const operations = Object.entries(at(open, 'paths')).flatMap(([path, item]) =>
  Object.entries(at(item)).map(([method, each]) => ({ path, method, operation: at(each) })),
)

test('OpenAPI: version, title, paths, and no reference that leads nowhere', () => {
  assert.equal(open['openapi'], '3.1.1')
  assert.deepEqual(Object.keys(at(open, 'info')).toSorted(), ['title', 'version'])
  assert.deepEqual(findBrokenReferences(open), [])
  assert.deepEqual(findBrokenReferences({ a: { $ref: '#/b' } }), ['#/b'], 'a dead one is found')
  const known = /^(openapi|info|jsonSchemaDialect|tags|paths|components|x-.+)$/
  assert.ok(Object.keys(open).every((each) => known.test(each)))
})

test('OpenAPI: every public route of the market is one operation with its own id', () => {
  const routes = operations.map(({ method, path }) => `${method.toUpperCase()} ${path}`)

  assert.deepEqual(routes.toSorted(), [
    'GET /accounts/{account}',
    'GET /orders/{orderId}',
    'GET /payments/{orderId}',
    'GET /stock/{sku}',
    'POST /orders',
    'POST /stock/{sku}/restock',
  ])
  const ids = operations.map(({ operation }) => operation['operationId'])
  assert.equal(new Set(ids).size, operations.length)
})

test('OpenAPI: what stands in a path is a required parameter, and nothing else is one', () => {
  for (const { path, operation } of operations) {
    const templated = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
    const parameters = Object.values(at(operation, 'parameters')).map((each) => at(each))
    const inPath = parameters.filter((each) => each['in'] === 'path')

    assert.deepEqual(
      inPath.map((each) => each['name']),
      templated,
      path,
    )
    assert.ok(inPath.every((each) => each['required'] === true))
    assert.ok(parameters.every((each) => '$ref' in each || 'schema' in each))
  }
})

test('OpenAPI: every answer has a description, and every shape can be read by a library', () => {
  for (const { operation } of operations) {
    const responses = at(operation, 'responses')
    for (const [status, each] of Object.entries(responses)) {
      assert.match(status, /^(default|[1-5]\d\d)$/)
      if (status === 'default') continue
      assert.equal(typeof at(each)['description'], 'string')
      for (const media of Object.values(at(each, 'content'))) shapeIn(open, at(media))
    }
  }
})

test('OpenAPI: a command whose key comes from its caller asks for it, and says how it behaves', () => {
  const place = at(open, 'paths', '/orders', 'post')

  assert.deepEqual(place['x-holdfast-key'], { from: 'header', header: 'idempotency-key' })
  assert.match(JSON.stringify(place['parameters']), /#\/components\/parameters\/key/)
  assert.match(String(place['x-holdfast-effect']), /once per idempotency key, while the key is retained/)
  assert.deepEqual(place['x-holdfast-refusals'], ['unknownSku'])
  assert.ok('202' in at(place, 'responses'))
  const get = at(open, 'paths', '/orders/{orderId}', 'get')
  assert.equal(get['x-holdfast-freshness'], 'read-your-writes')
  assert.doesNotMatch(JSON.stringify(get['parameters']), /parameters\/key/)
})

test('OpenAPI: who calls an operation stands beside it, with deadline and attempts', () => {
  const provider = paymentsService()
  const check = at(generateOpenApi(paymentsSystem(provider)), 'paths', '/audits/check', 'post')

  assert.equal(check['x-holdfast-public'], false)
  assert.deepEqual(check['x-holdfast-callers'], [
    { service: 'payments', deadlineMs: 1_000, attemptsMax: 1, fallback: false },
  ])
})

test('OpenAPI: fields of a question stand in the query, those of a path do not', () => {
  const search = query({
    input: z.object({ shop: z.string(), page: z.string().optional() }),
    output: z.object({}),
    http: { route: 'GET /shops/:shop' },
  })
  const operation = at(generateOpenApi(lone({ search })), 'paths', '/shops/{shop}', 'get')

  assert.deepEqual(
    Object.values(at(operation, 'parameters'))
      .map((each) => at(each))
      .map((each) => [each['name'], each['in'], each['required']]),
    [
      ['shop', 'path', true],
      ['page', 'query', false],
      [undefined, undefined, undefined],
    ],
  )
  assert.equal(operation['requestBody'], undefined)
})

test('OpenAPI: shapes with a name are opened where their fields stand in a path or a query', () => {
  const OrderId = z.string().min(1).meta({ id: 'OrderId' })
  const Lines = z.array(OrderId).meta({ id: 'Lines' })
  const Search = z.object({ shop: OrderId, page: OrderId.optional(), not: Lines.optional() })
  const search = query({
    input: Search.meta({ id: 'Search' }).meta({ id: 'SearchAgain' }),
    output: z.object({}),
    http: { route: 'GET /shops/:shop' },
  })
  const document = generateOpenApi(lone({ search }))
  const parameters = at(document, 'paths', '/shops/{shop}', 'get', 'parameters')

  assert.deepEqual(findBrokenReferences(document), [])
  const word = { type: 'string', minLength: 1 }
  const $defs = { OrderId: word, Lines: { type: 'array', items: { $ref: '#/$defs/OrderId' } } }
  assert.partialDeepStrictEqual(Object.values(parameters), [
    { name: 'shop', in: 'path', schema: word },
    { name: 'page', in: 'query', schema: word },
    { name: 'not', schema: { $id: 'urn:holdfast:shape:lone.search:input:not', $defs } },
  ])
})

test('OpenAPI: there is no body where the path took every field, and the import can read that', () => {
  const one = z.object({ orderId: z.string() })
  const cancel = command({ input: one, http: { route: 'DELETE /orders/:orderId' } })
  const document = generateOpenApi(lone({ cancel }))

  assert.equal(at(document, 'paths', '/orders/{orderId}', 'delete')['requestBody'], undefined)
  const read = importOpenApi(document, 'lone')
  assert.deepEqual(typeof read === 'object' && read.warnings, [])
})

test('OpenAPI: routes that differ by the names of their fields are one path, named by the first', () => {
  const show = query({
    input: z.object({ orderId: z.string() }),
    output: z.object({}),
    http: { route: 'GET /orders/:orderId' },
  })
  const cancel = command({
    input: z.object({ id: z.string().min(1) }),
    http: { route: 'DELETE /orders/:id' },
  })
  const paths = at(generateOpenApi(lone({ show, cancel })), 'paths')

  assert.deepEqual(
    Object.keys(paths).filter((path) => path.startsWith('/orders')),
    ['/orders/{orderId}'],
  )
  assert.deepEqual(at(paths, '/orders/{orderId}', 'delete', 'parameters', 0), {
    name: 'orderId',
    in: 'path',
    required: true,
    description: "The 'id' field of the input.",
    schema: { type: 'string', minLength: 1 },
  })
})

test('a shape that refers to itself is a document of its own, and one unknown says so', () => {
  const Tree = z.object({
    get children() {
      return z.array(Tree)
    },
  })
  const grow = command({ input: Tree, output: z.object({ tags: z.set(z.string()) }) })
  const document = generateOpenApi(lone({ grow }))
  const operation = at(document, 'paths', '/lone/grow', 'post')

  assert.deepEqual(findBrokenReferences(document), [])
  const body = at(operation, 'requestBody', 'content', 'application/json', 'schema')
  assert.equal(body['$id'], 'urn:holdfast:shape:lone.grow:input')
  assert.deepEqual(at(operation, 'responses', '200', 'content', 'application/json', 'schema'), {
    description: 'zod writes no JSON Schema for it',
  })
})

test('a response is described as parsed on a public route, and a date as a timestamp', () => {
  const output = z.object({ at: z.date(), currency: z.string().default('EUR') })
  const input = z.object({})
  const document = generateOpenApi(
    lone({
      inside: command({ input, output }),
      outside: command({ input, output, http: { route: 'POST /outside' } }),
    }),
  )
  const schemaAt = (path: string): ReturnType<typeof at> =>
    at(document, 'paths', path, 'post', 'responses', '200', 'content', 'application/json', 'schema')

  assert.deepEqual(schemaAt('/lone/inside')['required'], ['at'])
  assert.deepEqual(schemaAt('/outside')['required'], ['at', 'currency'])
  assert.deepEqual(at(schemaAt('/outside'), 'properties', 'at'), {
    type: 'string',
    format: 'date-time',
  })
})

test('what a real service answers is what OpenAPI says: done, refused and failed', async () => {
  const shop = await paymentsShop()
  const document = generateOpenApi(paymentsSystem(paymentsService()))
  const said = at(document, 'paths', '/authorizations/{orderId}', 'put', 'responses')
  const asked = (orderId: string, cents: unknown): ReturnType<typeof shop.send> =>
    shop.send({ method: 'PUT', path: `/authorizations/${orderId}`, body: { cents } })

  const answers = [
    await asked('o1', charge.cents),
    await asked('o2', 200_000),
    await asked('o1', charge.cents + 1),
    await asked('o1', 'many'),
  ]

  assert.deepEqual(
    answers.map(({ status }) => status),
    [201, 422, 422, 400],
  )
  for (const { status, headers, json } of answers) {
    const failure = at(document, 'components', 'responses', 'failure')
    const content = at(status in said ? at(said, status) : failure, 'content')
    const shape = shapeIn(document, at(content, headers['content-type'] ?? ''))
    assert.deepEqual(shape.safeParse(json).error?.issues ?? [], [], `${status}`)
    assert.ok(!shape.safeParse({}).success)
  }
})

const told = generateAsyncApi(market)

test('AsyncAPI: every event is a channel with one sender, every subscription a receiver', () => {
  const actions = Object.values(at(told, 'operations')).map((each) => String(at(each)['action']))

  assert.equal(told['asyncapi'], '3.0.0')
  assert.deepEqual(findBrokenReferences(told), [])
  assert.equal(Object.keys(at(told, 'channels')).length, 6)
  assert.equal(actions.filter((each) => each === 'send').length, 6)
  assert.equal(actions.filter((each) => each === 'receive').length, 8)
  const names = ['channels', 'operations'].flatMap((each) => Object.keys(at(told, each)))
  assert.ok(names.every((each) => /^[\w.-]+$/.test(each)))
})

test('AsyncAPI: a receiver says order, delivery and attempts; its message is the CloudEvent sent', () => {
  const hears = at(told, 'operations', 'inventory.receives.orders.placed')
  const payload = at(told, 'components', 'messages', 'orders.placed', 'payload')

  assert.deepEqual(hears['x-holdfast-order'], { scope: 'per key', key: 'orderId' })
  assert.equal(hears['x-holdfast-delivery'], 'at least once')
  assert.deepEqual(at(payload, 'properties', 'type'), { const: 'orders.placed' })
  assert.deepEqual(Object.keys(at(payload, 'properties', 'data', 'properties')), [
    'orderId',
    'sku',
    'quantity',
    'cents',
  ])
})

test('AsyncAPI: an event without a key promises no order', () => {
  const heard = event({ payload: z.object({}) })
  const sender = at(generateAsyncApi(lone({ heard })), 'operations', 'lone.sends.heard')

  assert.deepEqual(sender['x-holdfast-order'], { scope: 'none' })
})
