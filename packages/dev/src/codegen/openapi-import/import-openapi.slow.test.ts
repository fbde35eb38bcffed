/**
 * Tests for importing a contract from an OpenAPI document and for the warnings about what it omits.
 * `test/conformance/openapi-import.slow.test.ts` calls generated contracts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { importContract } from '../../../../../test/support/import-contract.ts'
import { paymentsService, paymentsSystem } from '../../../../../test/support/payments.ts'
import type { JsonObject } from '../../map/json-schema.ts'
import { generateOpenApi } from '../openapi.ts'
import { type ImportedContract, type ImportOptions, importOpenApi } from './import-openapi.ts'

const done = { 200: { description: 'done' } }
const text = { type: 'string' }
const get = { responses: done }

function importPaths(
  paths: JsonObject,
  options: ImportOptions = {},
  more: JsonObject = {},
): ImportedContract {
  const source = importOpenApi(
    { openapi: '3.1.0', info: { title: 'It' }, paths, ...more },
    'it',
    options,
  )
  return typeof source === 'string' ? assert.fail(source) : source
}

function failureOf(document: unknown, options: ImportOptions = {}): string {
  const result = importOpenApi(document, 'it', options)
  return typeof result === 'string' ? result : assert.fail('the import succeeded')
}

function body(schema: JsonObject): JsonObject {
  return { content: { 'application/json': { schema } } }
}

const b = { name: 'b', in: 'path', required: true, schema: text }

test('O1: an unsupported operation is skipped with a reason', () => {
  const needs = (parameter: JsonObject): JsonObject => ({
    get: { ...get, parameters: [{ name: 'p', required: true, ...parameter }] },
  })
  const cases: readonly [JsonObject, RegExp][] = [
    [{ head: get }, /do not support this method/],
    [{ get: {} }, /no success response is defined/],
    [
      { get: { ...get, requestBody: body({ properties: { a: text } }) } },
      /GET request cannot have a body/,
    ],
    [{ post: { ...get, requestBody: { content: { 'multipart/form-data': {} } } } }, /is multipart/],
    [{ post: { ...get, requestBody: { $ref: '#/nowhere' } } }, /'#\/nowhere' cannot be resolved/],
    [{ post: { responses: { 200: { content: { 'text/csv': {} } } } } }, /response is text\/csv/],
    [{ $ref: '#/components/pathItems/b' }, /^\/a: skipped: .* cannot be resolved/],
    [needs({ in: 'cookie' }), /required cookie parameter 'p'/],
    [needs({ in: 'header', name: 'Host' }), /required header parameter 'Host'/],
    [needs({ in: 'query', schema: { type: 'object' } }), /required query parameter 'p'/],
  ]
  for (const [item, reason] of cases) {
    const { operations, warnings } = importPaths({ '/a': item, '/other': { get } })
    assert.equal(warnings.length, 1, JSON.stringify(item))
    assert.match(warnings[0] ?? '', reason)
    assert.deepEqual(operations, ['getOther'])
  }
})

test('O1: references are resolved, and operation parameters override path item parameters', () => {
  const page = { name: 'page', in: 'query', schema: text }
  const parameters = [b, { ...page, schema: { type: 'integer' } }]
  const components = { pathItems: { a: { parameters: [b, page], get: { ...get, parameters } } } }

  const { text: source } = importPaths(
    { '/a/{b}': { $ref: '#/components/pathItems/a', delete: get } },
    {},
    { components },
  )

  assert.match(source, /input: z\.object\(\{ b: z\.string\(\), page: z\.int\(\)\.optional\(\) \}\)/)
  assert.match(source, /route: 'DELETE \/a\/:b'/)
})

test('operations are selected by name or tag, and a selector that matches nothing is an error', () => {
  const paths = {
    '/a': {
      get: { ...get, operationId: 'repos/get' },
      post: { ...get, tags: ['issues'] },
      put: get,
    },
  }
  const select = (options: ImportOptions): readonly string[] =>
    importPaths(paths, options).operations

  assert.deepEqual(select({ operations: ['repos/get', 'putA'] }), ['reposGet', 'putA'])
  assert.deepEqual(select({ operations: ['putA'], tags: ['issues'] }), ['postA', 'putA'])
  assert.match(
    failureOf({ openapi: '3.1.0', paths }, { operations: ['putA', 'x'] }),
    /no operation 'x'/,
  )
  assert.match(failureOf({ openapi: '3.1.0', paths }, { tags: ['isues'] }), /Tags: issues$/)
})

test('a response is validated for every media type that can be JSON', () => {
  const types = ['*/*', 'application/*', 'application/hal+json', 'Application/JSON; charset=utf-8']
  for (const type of types) {
    const responses = { 200: { content: { 'text/plain': {}, [type]: { schema: text } } } }
    assert.match(
      importPaths({ '/a': { post: { responses } } }).text,
      /output: z\.string\(\),/,
      type,
    )
  }
})

test('only final 4xx responses become business errors', () => {
  const statuses = [200, 401, 404, 408, 409, 429, 500, 'default']
  const responses = Object.fromEntries(statuses.map((status) => [status, { description: '' }]))
  const errorsOf = (options: ImportOptions): string | undefined =>
    /errorStatus: (\{.*\})/.exec(importPaths({ '/a': { post: { responses } } }, options).text)?.[1]

  assert.equal(errorsOf({}), '{ notFound: 404, conflict: 409, rejected: [400, 402, 422] }')
  assert.equal(
    errorsOf({ idempotencyHeader: 'Key' }),
    '{ notFound: 404, rejected: [400, 402, 422] }',
  )
})

test('an idempotency header that some operations declare does not apply to the others', () => {
  const parameters = [{ name: 'Request-Key', in: 'header', schema: text }]
  const paths = { '/a': { post: { ...get, parameters } }, '/b': { post: get } }

  const { text: source } = importPaths(paths, { idempotencyHeader: 'request-key' })

  assert.deepEqual(
    source.split('postB:').map((part) => part.includes('from-caller')),
    [true, false],
  )
})

test('an operation with its own server keeps its base path, and another host is reported', () => {
  const servers = [
    {
      url: 'https://{region}.example/{v}/',
      variables: { region: { default: 'eu' }, v: { default: 'v2' } },
    },
  ]
  const paths = { '/a': { get }, '/b': { get, servers: [{ url: 'https://files.example' }] } }

  const { text: source, warnings } = importPaths(paths, {}, { servers })

  assert.match(source, /route: 'GET \/b', basePath: '' [^]*\{ http: \{ basePath: '\/v2' \} \}\)\n$/)
  assert.match(warnings.join(), /^GET \/b: its server is https:\/\/files\.example\./)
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
  const { operations } = importPaths({
    '/a': { get: { ...get, operationId } },
    '/b': { get: { ...get, operationId: `${operationId}_too` } },
  })

  assert.deepEqual(
    [...new Set(operations)].map(({ length }) => length),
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
  const circular: Record<string, unknown> = { openapi: '3.0.0' }
  circular['paths'] = circular
  assert.match(failureOf(circular), /circular/)
  assert.match(failureOf({ swagger: '1.2', paths: {} }), /1\.2, but must be 2\.0, 3\.0 or 3\.1/)
  assert.match(failureOf({ openapi: '3.1.0' }), /no operation to import/)
  assert.match(failureOf([]), /not an object/)
})

test('schemas that expand exponentially end the import', () => {
  const schemas = Object.fromEntries(
    Array.from({ length: 30 }, (_, level) => {
      const next = () => ({ allOf: [{ $ref: `#/schemas/${level + 1}` }], required: ['a'] })
      return [
        level,
        { properties: { a: next(), b: next(), c: { enum: [...Array(5_000).keys()] } } },
      ]
    }),
  )
  const paths = { '/a': { get: { responses: { 200: body({ $ref: '#/schemas/0' }) } } } }

  assert.match(failureOf({ openapi: '3.1.0', paths, schemas }), /too large/)
})

test('O4: text from the document cannot escape a comment or control the terminal', () => {
  const summary = '*/ process.exit() /*\n\u2028 @ts-nocheck'
  const paths = { '/a': { get: { ...get, summary } }, '/\u001b[2J': { get } }

  const { text: source, warnings } = importPaths(paths, {}, { info: { title: summary } })

  assert.doesNotMatch(source, /\*\/ process|@ts|\u2028/)
  assert.deepEqual(warnings, ['GET / [2J: skipped: the path cannot be written as a route'])
})

test('a response may omit what its example omits, and an empty object may be no body', async () => {
  const schema = { properties: { id: text, name: text }, required: ['id', 'name'] }
  const examples = { real: { value: { id: '1' } }, unrelated: { value: { other: 1 } } }
  const paths = {
    '/a': {
      get: { responses: { 200: { content: { 'application/json': { schema, examples } } } } },
    },
    '/b': { post: { responses: { 202: body({ type: 'object' }) } } },
  }
  const { operation } = await importContract({ openapi: '3.1.0', paths })
  const accepts = async (name: string, value: unknown): Promise<boolean> =>
    (await operation(name).operation.output['~standard'].validate(value)).issues === undefined

  assert.equal(await accepts('getA', { id: '1' }), true)
  assert.equal(await accepts('getA', { name: 'a' }), false)
  assert.equal(await accepts('getA', undefined), false)
  assert.equal(await accepts('postB', undefined), true)
})

const sourceOf = (responses: JsonObject) =>
  JSON.stringify(importPaths({ '/a': { post: { responses } } }))

test('a success status other than 200 is declared, so that a stub responds with it', () => {
  const created = { 201: { description: 'created' } }

  assert.match(sourceOf(created), /status: 201/)
  assert.doesNotMatch(sourceOf({ ...created, ...done }), /status: 20/)
})
