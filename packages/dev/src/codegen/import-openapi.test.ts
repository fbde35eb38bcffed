/**
 * Tests for importing a contract from an OpenAPI document and for the warnings about what it omits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import * as model from '../../../holdfast/src/model/index.ts'
import { importOpenApi } from './import-openapi.ts'
import type { JsonObject } from '../map/json-schema.ts'
import { generateOpenApi } from './openapi.ts'
import { paymentsService, paymentsSystem } from '../../../../test/support/payments.ts'

const done = { 200: { description: 'done' } }
const text = { type: 'string' }

function importPaths(
  paths: JsonObject,
  components: JsonObject = {},
): { readonly text: string; readonly warnings: readonly string[] } {
  const document = { openapi: '3.1.0', info: { title: 'It' }, paths, components }
  const source = importOpenApi(document, 'it')
  return typeof source === 'string' ? assert.fail(source) : source
}

/** Evaluates a generated module and returns the names of its operations. */
function namesIn(module: string): readonly string[] {
  const code = module.replaceAll(/^import .*$/gm, '').replace('export const it =', 'return')
  // oxlint-disable-next-line typescript/no-implied-eval -- the test checks that the generated code loads.
  const load = new Function('{ command, contract, query }', 'z', code)
  return Object.keys(load(model, z)['~contract'].operations)
}

function body(schema: JsonObject): JsonObject {
  return { content: { 'application/json': { schema } } }
}

const b = { name: 'b', in: 'path', required: true, schema: text }
const inherited = { type: 'object', allOf: [{ $ref: '#/nowhere' }], properties: { a: text } }

test('O1: an unsupported operation is skipped with a reason', () => {
  const cases: readonly [JsonObject, RegExp][] = [
    [{ '/a': { patch: { responses: done } } }, /do not support this method/],
    [{ '/a/{b}': { get: { responses: done } } }, /parameter 'b' is not defined/],
    [{ '/a': { get: {} } }, /no success response is defined/],
    [
      { '/a': { post: { responses: done, requestBody: body({ type: 'array' }) } } },
      /not an object/,
    ],
    [{ '/a': { post: { responses: done, requestBody: { content: {} } } } }, /no JSON/],
    [{ '/a': { post: { responses: done, requestBody: { $ref: '#/nowhere' } } } }, /no JSON/],
    [{ '/a': { post: { responses: done, requestBody: body(inherited) } } }, /uses `allOf`/],
    [
      { '/a': { post: { responses: { 200: { content: { 'text/csv': {} } } } } } },
      /response is not JSON/,
    ],
    [
      { '/a/{b}:cancel': { post: { responses: done, parameters: [b] } } },
      /different parameters as a route/,
    ],
    [{ '/a': { $ref: '#/components/pathItems/b' } }, /^\/a: skipped: .* cannot be resolved/],
    [
      {
        '/a': {
          get: {
            responses: done,
            parameters: [{ name: 'X-Token', in: 'header', required: true, schema: text }],
          },
        },
      },
      /required header parameter 'X-Token'/,
    ],
    [
      {
        '/a': {
          get: {
            responses: done,
            parameters: [{ name: 'ids', in: 'query', required: true, schema: { type: 'array' } }],
          },
        },
      },
      /required query parameter 'ids'/,
    ],
  ]
  for (const [paths, reason] of cases) {
    const { text: source, warnings } = importPaths(paths)
    assert.equal(warnings.length, 1, JSON.stringify(paths))
    assert.match(warnings[0] ?? '', reason)
    assert.doesNotMatch(source, /route:/)
  }
})

test('O1: references are resolved, and operation parameters override path item parameters', () => {
  const page = { name: 'page', in: 'query', schema: text }
  const get = { responses: done, parameters: [b, { ...page, schema: { type: 'integer' } }] }
  const item = { parameters: [b, page, { $ref: '#/nowhere' }], get }

  const { text: source, warnings } = importPaths(
    { '/a/{b}': { $ref: '#/components/pathItems/a', delete: { responses: done } } },
    { pathItems: { a: item } },
  )

  assert.match(source, /input: z\.object\(\{ b: z\.string\(\), page: z\.int\(\)\.optional\(\) \}\)/)
  assert.match(source, /route: 'DELETE \/a\/:b'/)
  const reason = "parameter '#/nowhere' cannot be resolved and is never sent"
  assert.deepEqual(warnings, [`GET /a/{b}: ${reason}`, `DELETE /a/{b}: ${reason}`])
})

test('body constraints other than properties are reported', () => {
  const properties = { a: text }
  const more = { additionalProperties: text, minProperties: 1, description: 'it' }
  const requestBody = body({ type: 'object', properties, ...more })

  const { warnings } = importPaths({ '/a': { post: { responses: done, requestBody } } })

  assert.deepEqual(warnings, [
    'POST /a: not validated: body: minProperties',
    'POST /a: not validated: body: additionalProperties',
  ])
})

test('a response is validated for every media type that can be JSON', () => {
  const types = ['*/*', 'application/*', 'application/hal+json', 'Application/JSON; charset=utf-8']
  for (const type of types) {
    const responses = { 200: { content: { 'text/plain': {}, [type]: { schema: text } } } }
    const { text: source, warnings } = importPaths({ '/a': { post: { responses } } })
    assert.match(source, /output: z\.string\(\),/, type)
    assert.deepEqual(warnings, [])
  }
  const withoutSchema = { 200: { content: { 'application/json': {} } }, 201: { $ref: '#/nowhere' } }
  const { text: source, warnings } = importPaths({ '/a': { post: { responses: withoutSchema } } })
  assert.match(source, /output: z\.unknown\(\),/)
  assert.deepEqual(warnings, ['POST /a: not validated: response: #/nowhere'])
})

test('readOnly properties are not sent, and writeOnly properties are not expected', () => {
  const properties = {
    id: { type: 'string', readOnly: true },
    name: text,
    password: { type: 'string', writeOnly: true },
  }
  const user = body({ type: 'object', required: ['id', 'name', 'password'], properties })
  const { text: source, warnings } = importPaths({
    '/users': { post: { requestBody: user, responses: { 201: { description: 'made', ...user } } } },
  })

  assert.match(source, /input: z\.object\(\{ name: z\.string\(\), password: z\.string\(\) \}\)/)
  assert.match(source, /output: z\.object\(\{ id: z\.string\(\), name: z\.string\(\) \}\)/)
  assert.deepEqual(warnings, [])
})

test('O2: a command is idempotent only if its method is or it accepts an idempotency key', () => {
  const parameters = [{ name: 'idempotency-key', in: 'header', required: true, schema: text }]
  const { text: source } = importPaths({
    '/a': {
      get: { operationId: 'a', responses: done },
      post: { operationId: 'b', responses: done },
      put: { operationId: 'c', responses: done },
      delete: { operationId: 'd', responses: done },
    },
    '/e': { post: { operationId: 'e', responses: done, parameters } },
  })

  const keyed = [...source.matchAll(/^ {2}(\w): (\w+)\(\{([\s\S]*?)^ {2}\}\),/gm)].map(
    ([, name, kind, inner]) => `${name} ${kind} ${/from-caller/.test(inner ?? '')}`,
  )
  assert.deepEqual(keyed, [
    'a query false',
    'b command false',
    'c command true',
    'd command true',
    'e command true',
  ])
})

test('missing operation names are generated, and all names are unique', () => {
  const { text: source } = importPaths({
    '/orders/{id}': {
      get: { responses: done, parameters: [{ name: 'id', in: 'path', schema: text }] },
      put: {
        operationId: 'Get orders.id',
        responses: done,
        parameters: [{ name: 'id', in: 'path', schema: text }],
      },
      post: {
        operationId: '9 lives',
        responses: done,
        parameters: [{ name: 'id', in: 'path', schema: text }],
      },
    },
  })

  const names = [...source.matchAll(/^ {2}(\w+): /gm)].map(([, name]) => name)
  assert.deepEqual(names, ['getOrdersId', 'post9Lives', 'getOrdersId2'])
})

test('long names are truncated to the contract limit and stay unique', () => {
  const operationId = `read_items_of_${'the_same_shop_and_'.repeat(5)}get`
  const { text: source } = importPaths({
    '/a': { get: { operationId, responses: done } },
    '/b': { get: { operationId: `${operationId}_too`, responses: done } },
  })

  assert.deepEqual(
    namesIn(source).map(({ length }) => length),
    [63, 63],
  )
})

test('every operation that Holdfast exports can be imported again', () => {
  const document = generateOpenApi(paymentsSystem(paymentsService()), { internal: true })
  const contract = importOpenApi(document, 'shop')

  assert.ok(typeof contract === 'object')
  assert.deepEqual(contract.warnings, [])
  const routes = [...contract.text.matchAll(/route: '([^']+)'/g)].map(([, route]) => route)
  const paths = Object.entries(Object(document['paths'])).flatMap(([path, item]) =>
    Object.keys(Object(item)).map(
      (method) => `${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`,
    ),
  )
  assert.deepEqual(new Set(routes), new Set(paths))
})

test('an invalid document or unsupported version is rejected with a reason', () => {
  for (const [document, reason] of [
    [{ swagger: '2.0', paths: {} }, /"2\.0", but only OpenAPI 3\.1 is supported/],
    [{ openapi: '3.0.3', paths: {} }, /"3\.0\.3", but only OpenAPI 3\.1 is supported/],
    [{ openapi: '3.1.0' }, /no paths/],
    [[], /not a JSON object/],
  ] as const) {
    const found = importOpenApi(document, 'it')
    assert.match(typeof found === 'string' ? found : '', reason)
  }
})

test('text from the document cannot escape its comment', () => {
  const { text: source } = importPaths({
    '/a': { get: { operationId: 'a', responses: done, summary: '*/ process.exit() /*\n hello' } },
  })

  assert.match(source, /\/\*\* \* \/ process\.exit\(\) \/\* +hello \*\/\n/)
})
