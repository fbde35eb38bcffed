/**
 * A contract is written from a stranger's document, and what it does not hold is said.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import * as model from '../../../holdfast/src/model/index.ts'
import { foreignContractOf } from './import-openapi.ts'
import type { JsonObject } from '../map/json-schema.ts'
import { openApiOf } from './openapi.ts'
import { paymentsService, paymentsSystem } from '../../../../test/support/payments.ts'

const done = { 200: { description: 'done' } }
const text = { type: 'string' }

function made(
  paths: JsonObject,
  components: JsonObject = {},
): { readonly text: string; readonly leftOut: readonly string[] } {
  const document = { openapi: '3.1.0', info: { title: 'It' }, paths, components }
  const written = foreignContractOf(document, 'it')
  return typeof written === 'string' ? assert.fail(written) : written
}

/** The names of the operations in a module that was written, after a program loaded it. */
function namesIn(module: string): readonly string[] {
  const code = module.replaceAll(/^import .*$/gm, '').replace('export const it =', 'return')
  // oxlint-disable-next-line typescript/no-implied-eval -- the text is code, and that it loads is the subject.
  const load = new Function('{ command, contract, query }', 'z', code)
  return Object.keys(load(model, z)['~contract'].operations)
}

function body(schema: JsonObject): JsonObject {
  return { content: { 'application/json': { schema } } }
}

const b = { name: 'b', in: 'path', required: true, schema: text }
const heir = { type: 'object', allOf: [{ $ref: '#/nowhere' }], properties: { a: text } }

test('O1: what cannot be sent as it is described is left out, with the reason', () => {
  const cases: readonly [JsonObject, RegExp][] = [
    [{ '/a': { patch: { responses: done } } }, /no route of this method/],
    [{ '/a/{b}': { get: { responses: done } } }, /'b', which it does not describe/],
    [{ '/a': { get: {} } }, /it describes no success/],
    [{ '/a': { post: { responses: done, requestBody: body({ type: 'array' }) } } }, /no object/],
    [{ '/a': { post: { responses: done, requestBody: { content: {} } } } }, /no JSON/],
    [{ '/a': { post: { responses: done, requestBody: { $ref: '#/nowhere' } } } }, /no JSON/],
    [{ '/a': { post: { responses: done, requestBody: body(heir) } } }, /inherits fields/],
    [
      { '/a': { post: { responses: { 200: { content: { 'text/csv': {} } } } } } },
      /answer is no JSON/,
    ],
    [
      { '/a/{b}:cancel': { post: { responses: done, parameters: [b] } } },
      /other fields as a route/,
    ],
    [{ '/a': { $ref: '#/components/pathItems/b' } }, /^\/a: left out: .* not in the document/],
    [
      {
        '/a': {
          get: {
            responses: done,
            parameters: [{ name: 'X-Token', in: 'header', required: true, schema: text }],
          },
        },
      },
      /asks for 'X-Token' in the header/,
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
      /asks for 'ids' in the query/,
    ],
  ]
  for (const [paths, why] of cases) {
    const { text: written, leftOut } = made(paths)
    assert.equal(leftOut.length, 1, JSON.stringify(paths))
    assert.match(leftOut[0] ?? '', why)
    assert.doesNotMatch(written, /route:/)
  }
})

test('O1: what stands elsewhere in the document is found, and an operation speaks before its path', () => {
  const page = { name: 'page', in: 'query', schema: text }
  const get = { responses: done, parameters: [b, { ...page, schema: { type: 'integer' } }] }
  const item = { parameters: [b, page, { $ref: '#/nowhere' }], get }

  const { text: written, leftOut } = made(
    { '/a/{b}': { $ref: '#/components/pathItems/a', delete: { responses: done } } },
    { pathItems: { a: item } },
  )

  assert.match(
    written,
    /input: z\.object\(\{ b: z\.string\(\), page: z\.int\(\)\.optional\(\) \}\)/,
  )
  assert.match(written, /route: 'DELETE \/a\/:b'/)
  const why = "'#/nowhere' is not in the document, and never sent"
  assert.deepEqual(leftOut, [`GET /a/{b}: ${why}`, `DELETE /a/{b}: ${why}`])
})

test('what a body says beyond its fields is named', () => {
  const properties = { a: text }
  const more = { additionalProperties: text, minProperties: 1, description: 'it' }
  const requestBody = body({ type: 'object', properties, ...more })

  const { leftOut } = made({ '/a': { post: { responses: done, requestBody } } })

  assert.deepEqual(leftOut, [
    'POST /a: not checked: body: minProperties',
    'POST /a: not checked: body: additionalProperties',
  ])
})

test('an answer is checked whenever it may be JSON, by whatever name', () => {
  const types = ['*/*', 'application/*', 'application/hal+json', 'Application/JSON; charset=utf-8']
  for (const type of types) {
    const responses = { 200: { content: { 'text/plain': {}, [type]: { schema: text } } } }
    const { text: written, leftOut } = made({ '/a': { post: { responses } } })
    assert.match(written, /output: z\.string\(\),/, type)
    assert.deepEqual(leftOut, [])
  }
  const unsaid = { 200: { content: { 'application/json': {} } }, 201: { $ref: '#/nowhere' } }
  const { text: written, leftOut } = made({ '/a': { post: { responses: unsaid } } })
  assert.match(written, /output: z\.unknown\(\),/)
  assert.deepEqual(leftOut, ['POST /a: not checked: answer: #/nowhere'])
})

test('a field that is only read is not sent, and one that is only written is not expected', () => {
  const properties = {
    id: { type: 'string', readOnly: true },
    name: text,
    password: { type: 'string', writeOnly: true },
  }
  const user = body({ type: 'object', required: ['id', 'name', 'password'], properties })
  const { text: written, leftOut } = made({
    '/users': { post: { requestBody: user, responses: { 201: { description: 'made', ...user } } } },
  })

  assert.match(written, /input: z\.object\(\{ name: z\.string\(\), password: z\.string\(\) \}\)/)
  assert.match(written, /output: z\.object\(\{ id: z\.string\(\), name: z\.string\(\) \}\)/)
  assert.deepEqual(leftOut, [])
})

test('O2: a command is repeatable if HTTP says so or it takes a key, and no other', () => {
  const parameters = [{ name: 'idempotency-key', in: 'header', required: true, schema: text }]
  const { text: written } = made({
    '/a': {
      get: { operationId: 'a', responses: done },
      post: { operationId: 'b', responses: done },
      put: { operationId: 'c', responses: done },
      delete: { operationId: 'd', responses: done },
    },
    '/e': { post: { operationId: 'e', responses: done, parameters } },
  })

  const keyed = [...written.matchAll(/^ {2}(\w): (\w+)\(\{([\s\S]*?)^ {2}\}\),/gm)].map(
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

test('names are made where there are none, and none is given twice', () => {
  const { text: written } = made({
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

  const names = [...written.matchAll(/^ {2}(\w+): /gm)].map(([, name]) => name)
  assert.deepEqual(names, ['getOrdersId', 'post9Lives', 'getOrdersId2'])
})

test('names are as long as a contract allows, and still differ', () => {
  const operationId = `read_items_of_${'the_same_shop_and_'.repeat(5)}get`
  const { text: written } = made({
    '/a': { get: { operationId, responses: done } },
    '/b': { get: { operationId: `${operationId}_too`, responses: done } },
  })

  assert.deepEqual(
    namesIn(written).map(({ length }) => length),
    [63, 63],
  )
})

test('what Holdfast exports it reads again, every operation of it', () => {
  const document = openApiOf(paymentsSystem(paymentsService()))
  const contract = foreignContractOf(document, 'shop')

  assert.ok(typeof contract === 'object')
  assert.deepEqual(contract.leftOut, [])
  const routes = [...contract.text.matchAll(/route: '([^']+)'/g)].map(([, route]) => route)
  const paths = Object.entries(Object(document['paths'])).flatMap(([path, item]) =>
    Object.keys(Object(item)).map(
      (method) => `${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`,
    ),
  )
  assert.deepEqual(new Set(routes), new Set(paths))
})

test('a document of another version or none is refused by name', () => {
  for (const [document, why] of [
    [{ swagger: '2.0', paths: {} }, /"2\.0", and 3\.1 is read/],
    [{ openapi: '3.0.3', paths: {} }, /"3\.0\.3", and 3\.1 is read/],
    [{ openapi: '3.1.0' }, /no paths/],
    [[], /no JSON object/],
  ] as const) {
    const found = foreignContractOf(document, 'it')
    assert.match(typeof found === 'string' ? found : '', why)
  }
})

test('no text of a document can leave its comment', () => {
  const { text: written } = made({
    '/a': { get: { operationId: 'a', responses: done, summary: '*/ process.exit() /*\n hello' } },
  })

  assert.match(written, /\/\*\* \* \/ process\.exit\(\) \/\* +hello \*\/\n/)
})
