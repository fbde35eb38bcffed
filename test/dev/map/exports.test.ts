/**
 * Tests that the exported OpenAPI documents are accurate. It checks the rules that the
 * official schemas (`official-schemas.test.ts`) cannot express, and validates the responses of a
 * real service against the exported schemas.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toJsonSchema } from '../../../packages/dev/src/map/json-schema.ts'
import { z } from 'zod'
import { generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import type { JsonObject } from '../../../packages/dev/src/map/index.ts'
import { command, contract, type Operations, query } from '../../../src/calls/model/contract.ts'
import { compensation } from '../../../src/calls/model/compensation.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { market } from '../../../examples/market/system.ts'
import { paymentsService, paymentsSystem } from '../../support/payments.ts'
import { charge, paymentsShop } from '../../support/payments-shop.ts'
import { findBrokenReferences } from '../../support/references.ts'
import { openToAnyone } from '../../support/authorize.ts'

/** Returns the object at a path in a document. */
function at(document: unknown, ...keys: readonly (string | number)[]): JsonObject {
  let found: unknown = document
  for (const key of keys) {
    assert.ok(typeof found === 'object' && found !== null, `nothing before ${key}`)
    found = Reflect.get(found, key)
  }
  assert.ok(typeof found === 'object' && found !== null, `nothing at ${keys.join(' ')}`)
  return { ...found }
}

function singleServiceSystem(operations: Operations): ReturnType<typeof system> {
  const handle = Object.entries(operations).flatMap(([name, { kind }]) =>
    kind === 'event' ? [] : [[name, () => undefined]],
  )
  const database = sql({ migrations: new URL('file:///nowhere/') })
  const lone = contract('lone', operations)
  const options = { authorize: openToAnyone(lone), handlers: Object.fromEntries(handle) }
  // Each test defines its own operations, so the handlers cannot be typed.
  return system('lone', {
    services: [service(lone, database, options as never)],
  })
}

/** Converts the schema of a media type to a Zod schema, inlining the shared failure schema. */
function toZodSchema(document: JsonObject, media: JsonObject): z.ZodType {
  const shared = JSON.stringify(at(document, 'components', 'schemas', 'failure'))
  const reference = JSON.stringify({ $ref: '#/components/schemas/failure' })
  return z.fromJSONSchema(JSON.parse(JSON.stringify(media['schema']).replaceAll(reference, shared)))
}

const openApi = generateOpenApi(market, { internal: true })
const operations = Object.entries(at(openApi, 'paths')).flatMap(([path, item]) =>
  Object.entries(at(item)).map(([method, each]) => ({ path, method, operation: at(each) })),
)

test('OpenAPI: the document has a version, a title, paths and no dangling references', () => {
  assert.equal(openApi['openapi'], '3.1.1')
  assert.deepEqual(Object.keys(at(openApi, 'info')).toSorted(), ['title', 'version'])
  assert.deepEqual(findBrokenReferences(openApi), [])
  assert.deepEqual(
    findBrokenReferences({ a: { $ref: '#/b' } }),
    ['#/b'],
    'a dangling reference is detected',
  )
  const known = /^(openapi|info|jsonSchemaDialect|servers|tags|paths|components|x-.+)$/
  assert.ok(Object.keys(openApi).every((each) => known.test(each)))
})

test('OpenAPI: every public route of the market is one operation with its own id', () => {
  const routes = operations
    .filter(({ operation }) => operation['x-holdfast-public'] !== false)
    .map(({ method, path }) => `${method.toUpperCase()} ${path}`)

  assert.deepEqual(routes.toSorted(), [
    'DELETE /cart/lines/{sku}',
    'GET /accounts/{account}',
    'GET /cart',
    'GET /carts',
    'GET /orders/{orderId}',
    'GET /payments/{orderId}',
    'GET /profile',
    'GET /stock/{sku}',
    'POST /cart/lines',
    'POST /orders',
    'POST /stock/{sku}/restock',
    'PUT /profile',
  ])
  const ids = operations.map(({ operation }) => operation['operationId'])
  assert.equal(new Set(ids).size, operations.length)
})

test('OpenAPI: the path parameters match the path template and are required', () => {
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

test('OpenAPI: every response has a description, and every schema can be parsed by Zod', () => {
  for (const { operation } of operations) {
    const responses = at(operation, 'responses')
    for (const [status, each] of Object.entries(responses)) {
      assert.match(status, /^(default|[1-5]\d\d)$/)
      if (status === 'default') continue
      assert.equal(typeof at(each)['description'], 'string')
      for (const media of Object.values(at(each, 'content'))) toZodSchema(openApi, at(media))
    }
  }
})

test('OpenAPI: a command with a caller-supplied idempotency key requires the header and documents its behavior', () => {
  const place = at(openApi, 'paths', '/orders', 'post')

  assert.deepEqual(place['x-holdfast-key'], { from: 'header', header: 'idempotency-key' })
  assert.match(JSON.stringify(place['parameters']), /#\/components\/parameters\/key/)
  assert.match(
    String(place['x-holdfast-effect']),
    /once per idempotency key, while the key is retained/,
  )
  assert.deepEqual(place['x-holdfast-refusals'], ['unknownSku'])
  assert.ok('202' in at(place, 'responses'))
  const get = at(openApi, 'paths', '/orders/{orderId}', 'get')
  assert.equal(get['x-holdfast-freshness'], 'read-your-writes')
  assert.doesNotMatch(JSON.stringify(get['parameters']), /parameters\/key/)
})

test('OpenAPI: an operation lists its callers with their deadlines and attempts', () => {
  const provider = paymentsService()
  const check = at(
    generateOpenApi(paymentsSystem(provider), { internal: true }),
    'paths',
    '/audits/check',
    'post',
  )

  assert.equal(check['x-holdfast-public'], false)
  assert.deepEqual(check['x-holdfast-callers'], [
    { service: 'payments', deadlineMs: 1_000, attemptsMax: 1, fallback: false },
  ])
})

test('OpenAPI: input fields of a query that are not in the path are query parameters', () => {
  const search = query({
    input: z.object({ shop: z.string(), page: z.string().optional() }),
    output: z.object({}),
    http: { route: 'GET /shops/:shop' },
  })
  const operation = at(
    generateOpenApi(singleServiceSystem({ search })),
    'paths',
    '/shops/{shop}',
    'get',
  )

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

test('OpenAPI: named schemas are inlined for path and query parameters', () => {
  const OrderId = z.string().min(1).meta({ id: 'OrderId' })
  const Lines = z.array(OrderId).meta({ id: 'Lines' })
  const Search = z.object({ shop: OrderId, page: OrderId.optional(), not: Lines.optional() })
  const search = query({
    input: Search.meta({ id: 'Search' }).meta({ id: 'SearchAgain' }),
    output: z.object({}),
    http: { route: 'GET /shops/:shop' },
  })
  const document = generateOpenApi(singleServiceSystem({ search }))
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

test('OpenAPI: an operation with all fields in the path has no body', () => {
  const one = z.object({ orderId: z.string() })
  const cancel = command({ input: one, http: { route: 'DELETE /orders/:orderId' } })
  const document = generateOpenApi(singleServiceSystem({ cancel }))

  assert.equal(at(document, 'paths', '/orders/{orderId}', 'delete')['requestBody'], undefined)
})

test('OpenAPI: routes that differ only in parameter names share the path of the first route', () => {
  const show = query({
    input: z.object({ orderId: z.string() }),
    output: z.object({}),
    http: { route: 'GET /orders/:orderId' },
  })
  const cancel = command({
    input: z.object({ id: z.string().min(1) }),
    http: { route: 'DELETE /orders/:id' },
  })
  const paths = at(generateOpenApi(singleServiceSystem({ show, cancel })), 'paths')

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

test('a recursive schema gets its own $id, and an unrepresentable schema gets a description', () => {
  const Tree = z.object({
    get children() {
      return z.array(Tree)
    },
  })
  const grow = command({ input: Tree, output: z.object({ tags: z.set(z.string()) }) })
  const document = generateOpenApi(singleServiceSystem({ grow }), { internal: true })
  const operation = at(document, 'paths', '/lone/grow', 'post')

  assert.deepEqual(findBrokenReferences(document), [])
  const body = at(operation, 'requestBody', 'content', 'application/json', 'schema')
  assert.equal(body['$id'], 'urn:holdfast:shape:lone.grow:input')
  assert.deepEqual(at(operation, 'responses', '200', 'content', 'application/json', 'schema'), {
    description: 'zod cannot convert this schema to JSON Schema',
  })
})

test('a response is described as parsed on a public route, and a date as a timestamp', () => {
  const output = z.object({ at: z.date(), currency: z.string().default('EUR') })
  const input = z.object({})
  const document = generateOpenApi(
    singleServiceSystem({
      inside: command({ input, output }),
      outside: command({ input, output, http: { route: 'POST /outside' } }),
    }),
    { internal: true },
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

test('a Temporal value in a Zod schema is described as the string that is sent', () => {
  const schema = z.object({
    on: z.instanceof(Temporal.PlainDate),
    at: z.instanceof(Temporal.ZonedDateTime),
  })

  assert.deepEqual(toJsonSchema(schema, 'input')?.['properties'], {
    on: { type: 'string', format: 'date' },
    at: { type: 'string' },
  })
})

test('success, refusal and error responses of a real service match the OpenAPI document', async () => {
  const shop = await paymentsShop()
  const document = generateOpenApi(paymentsSystem(paymentsService()), { internal: true })
  const documented = at(document, 'paths', '/authorizations/{orderId}', 'put', 'responses')
  const authorize = (orderId: string, cents: unknown): ReturnType<typeof shop.send> =>
    shop.send({ method: 'PUT', path: `/authorizations/${orderId}`, body: { cents } })

  const responses = [
    await authorize('o1', charge.cents),
    await authorize('o2', 200_000),
    await authorize('o1', charge.cents + 1),
    await authorize('o1', 'many'),
  ]

  assert.deepEqual(
    responses.map(({ status }) => status),
    [201, 422, 422, 400],
  )
  for (const { status, headers, json } of responses) {
    const failure = at(document, 'components', 'responses', 'failure')
    const content = at(status in documented ? at(documented, status) : failure, 'content')
    const shape = toZodSchema(document, at(content, headers['content-type'] ?? ''))
    assert.deepEqual(shape.safeParse(json).error?.issues ?? [], [], `${status}`)
    assert.ok(!shape.safeParse({}).success)
    if (status >= 400) assert.ok(!shape.safeParse({ ...json, code: undefined }).success)
  }
})

test('a compensation names the command that it undoes', () => {
  const book = command({ input: z.object({}), idempotencyKey: 'from-caller' })
  const document = generateOpenApi(singleServiceSystem({ book, undo: compensation('book') }), {
    internal: true,
  })

  assert.equal(at(document, 'paths', '/lone/undo', 'post')['x-holdfast-compensates'], 'book')
})
