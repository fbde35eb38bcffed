/**
 * Tests the validation of public routes, their OpenAPI document and the types of their client.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { command, contract, external, system } from 'holdfast/services'
import type { HttpApiOptions, HttpRoute } from 'holdfast/http'
import { z } from 'zod'
import { generateClient, generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { findRouteProblems } from '../../../src/calls/model/http-route.ts'
import { ResponseHeadBuilder } from '../../../src/services/server/http/response-head.ts'
import { findCompileErrors } from '../../support/compile.ts'
import { notes, notesSystem } from './notes.ts'

test('a route cannot read internal headers or declare what cannot work', () => {
  const invalid: readonly (readonly [Partial<HttpRoute>, RegExp])[] = [
    [{ headers: { a: 'Holdfast-Caller' } }, /cannot read 'Holdfast-Caller'/],
    [{ headers: { a: 'authorization' } }, /cannot read/],
    [{ cookies: { a: 'a b' } }, /needs the name/],
    [{ headers: { id: 'x-id' } }, /only one of/],
    [{ errorStatus: { gone: 200 } }, /single 4xx/],
    [{ status: 404 }, /success or a redirect/],
    [{ route: 'GET /a', form: true }, /has a body/],
    [{ webhook: { scheme: 'stripe' } }, /idempotency key/],
  ]
  for (const [options, expected] of invalid) {
    const http = { route: 'POST /a/:id', ...options } as const
    assert.match(findRouteProblems({ kind: 'command', keyed: false, http }).join(), expected)
  }
  const send = command({ input: z.object({}), http: { route: 'POST /a', cookies: {} } })
  assert.throws(() => external(contract('other', { send })), /http\.cookies/)
})

test('unsafe or mistyped CORS settings and base paths are rejected', () => {
  const invalid: readonly HttpApiOptions[] = [
    { cors: { origins: '*', credentials: true } },
    ...['null', '*', 'https://a.example/', 'https://*.example', 'a.example'].map((origin) => ({
      cors: { origins: [origin] },
    })),
    ...['api', '/api/', '/:tenant', '/..'].map((basePath) => ({ basePath })),
  ]
  for (const http of invalid)
    assert.throws(() => system('s', { services: [], http }), { code: 'HF_DECLARATION_INVALID' })
})

test('a handler cannot inject attributes or set the headers of the protocol', () => {
  const response = new ResponseHeadBuilder()
  for (const name of [
    'Holdfast-Retry',
    'Content-Length',
    'Set-Cookie',
    'Access-Control-Allow-Origin',
    'a: b',
  ])
    assert.throws(() => response.setHeader(name, '1'), TypeError, name)
  for (const options of [
    { path: '/; Domain=evil' },
    { domain: 'a; b' },
    { sameSite: 'none', secure: false },
  ] as const)
    assert.throws(() => response.setCookie('a', '1', options), TypeError)
  response.setCookie('a', '1; Domain=evil\r\n')

  assert.match(response.cookies?.[0] ?? '', /^a=1%3B%20Domain=evil%0D%0A; Path/)
  response.setHeader('x-large', 'x'.repeat(9_000))
  assert.throws(() => response.build(200), RangeError)
})

function at(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((inner, key) => Reflect.get(Object(inner), key), value)
}

test('the OpenAPI document describes public routes only, and is valid', async () => {
  const document = generateOpenApi(notesSystem(), { servers: ['https://api.example/'] })
  const create = at(document, 'paths', '/notes', 'post')
  const keysAt = (value: unknown, ...path: string[]): string[] =>
    Object.keys(Object(at(value, ...path)))

  assert.deepEqual(await new Validator().validate({ ...document }), { valid: true })
  assert.deepEqual(document['servers'], [{ url: 'https://api.example/api' }])
  assert.doesNotMatch(JSON.stringify(document), /audit|x-holdfast-callers/)
  assert.equal(at(create, 'summary'), 'Create a note')
  assert.deepEqual(keysAt(create, 'responses'), ['201', '409', '422', 'default'])
  assert.deepEqual(
    keysAt(create, 'requestBody', 'content', 'application/json', 'schema', 'properties'),
    ['id', 'text'],
  )
  assert.match(
    JSON.stringify(at(create, 'parameters')),
    /"X-Locale","in":"header".*"theme","in":"cookie"/,
  )
  assert.equal(keysAt(document, 'paths', '/forms', 'post', 'requestBody', 'content').length, 3)
  assert.doesNotMatch(
    JSON.stringify(at(document, 'paths', '/hooks/stripe', 'post', 'parameters')),
    /key/,
  )
})

test('field names are type-checked, and the client takes no cookies and offers no webhooks', () => {
  const program = `
    import { command } from 'holdfast/services'
    import { z } from 'zod'
    import { notesClient } from './notes.ts'
    const client = notesClient({ origin: '', token: async () => 'token', credentials: 'include' })
    await client.create({ id: 'a', text: 'b', locale: 'de' })
    // @ts-expect-error
    await client.create({ id: 'a', text: 'b', theme: 'dark' })
    // @ts-expect-error
    void client.stripe
    // @ts-expect-error
    command({ input: z.object({ a: z.string() }), http: { route: 'POST /a', headers: { b: 'x-b' } } })`

  assert.deepEqual(
    findCompileErrors('http-client', { 'notes.ts': generateClient(notes), 'use.ts': program }),
    [],
  )
})
