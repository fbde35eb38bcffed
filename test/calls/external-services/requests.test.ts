/**
 * A request to an external service contains what the contract says, or is rejected before it is sent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { type Schema, unchecked } from 'holdfast'
import { command, contract, edge, query } from 'holdfast/services'
import { createClient } from '../../../src/calls/client/client.ts'
import { z } from 'zod'
import type { HttpRoute } from '../../../src/calls/model/contract.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { json, notSent } from '../../support/scripted-server.ts'

type Route = HttpRoute['route']

async function send(route: Route | undefined, value: unknown, input: Schema = unchecked()) {
  const world = new ManualWorld()
  await world.network.listen({ host: 'api', port: 1 }, json(200, null))
  const call = createClient({ world, resolve: () => 'http://api:1', external: ['api'] })
  const http = route === undefined ? {} : { http: { route } }
  const api = contract('api', { run: query({ input, output: z.null(), ...http }) })
  // The fallback must not hide a value that cannot be encoded.
  const { run } = edge(api, { deadline: '1s', ops: { run: { fallback: null } } })
  const outcome = await world.run(call.outcome(run, value))
  const sent = world.network.sent.map(({ method, path, body }) =>
    `${method} ${path} ${new TextDecoder().decode(body)}`.trim(),
  )
  return { outcome, sent }
}

const epoch = new Date(0)
const circular: Record<string, unknown> = {}
circular['self'] = circular

const encoded: readonly (readonly [Route, unknown, string])[] = [
  ['POST /batch', ['a', 'b'], 'POST /batch ["a","b"]'],
  ['POST /batch', [], 'POST /batch []'],
  ['PUT /name', 'abc', 'PUT /name "abc"'],
  ['PUT /count', 0, 'PUT /count 0'],
  ['PUT /flag', false, 'PUT /flag false'],
  ['PUT /owner', null, 'PUT /owner null'],
  ['PUT /at', epoch, 'PUT /at "1970-01-01T00:00:00.000Z"'],
  ['POST /ping', undefined, 'POST /ping'],
  ['POST /a/:id', { id: 'x/y', n: [null], no: undefined }, 'POST /a/x%2Fy {"n":[null]}'],
  ['GET /a/:id', { id: '../b?c#d%2e' }, 'GET /a/..%2Fb%3Fc%23d%252e'],
  ['GET /a/:id/b/:id', { id: 7 }, 'GET /a/7/b/7'],
  ['GET /a/:day', { day: epoch }, 'GET /a/1970-01-01T00%3A00%3A00.000Z'],
  ['GET /a', { ids: ['a', 'b,c'] }, 'GET /a?ids=a&ids=b%2Cc'],
  ['GET /a', { since: epoch }, 'GET /a?since=1970-01-01T00%3A00%3A00.000Z'],
  ['GET /a', { q: '', n: 0, on: false, no: undefined }, 'GET /a?q=&n=0&on=false'],
  ['DELETE /a', { 'a&b': 'c d+é' }, 'DELETE /a?a%26b=c%20d%2B%C3%A9'],
  ['GET /a?v=2', { q: 'x' }, 'GET /a?v=2&q=x'],
  ['GET /a', undefined, 'GET /a'],
]

for (const [route, value, expected] of encoded) {
  test(`${route} with ${inspect(value)} is sent as ${expected}`, async () => {
    assert.deepEqual((await send(route, value)).sent, [expected])
  })
}

const rejected: readonly (readonly [Route, unknown, string])[] = [
  ...['', '.', '..', null, undefined, ['a'], { a: 1 }, NaN, 7n, '\ud800'].map(
    (id) => ['GET /a/:id', { id }, 'id'] as const,
  ),
  ['POST /a/:length', ['a'], 'length'],
  ['GET /a', { filter: { a: 1 } }, 'filter'],
  ['GET /a', { cursor: null }, 'cursor'],
  ['DELETE /a', { ids: [] }, 'ids'],
  ['GET /a', { ids: ['a', ['b']] }, 'ids.1'],
  ['GET /a', { since: new Date(NaN) }, 'since'],
  ['GET /a', ['a'], 'input'],
  ['DELETE /a', 'a', 'input'],
  ...[NaN, Infinity, 1n, new Set([1]), new Map(), Buffer.from('a'), new Date(NaN)].map(
    (price) => ['POST /a', { items: [{ price }] }, 'items.0.price'] as const,
  ),
  ['POST /a', [undefined], '0'],
  // An error message shows at most 16 segments of a path.
  ['POST /a', circular, Array.from({ length: 16 }, () => 'self').join('.')],
]

for (const [route, value, path] of rejected) {
  test(`${route} with ${inspect(value, { compact: true, depth: 3 })} is rejected`, async () => {
    const { outcome, sent } = await send(route, value)

    assert.deepEqual(sent, [])
    assert.ok(outcome.kind === 'failed')
    assert.equal(outcome.error.code, 'HF_INPUT_INVALID')
    assert.equal(outcome.error.detail.split(':')[0], path)
  })
}

test('defaults are sent and undeclared fields are not, with or without a route', async () => {
  const input = z.object({ to: z.string(), language: z.string().default('en') })
  const user = { to: 'a', passwordHash: 'secret' }
  const body = '{"to":"a","language":"en"}'

  assert.deepEqual((await send('POST /mail', user, input)).sent, [`POST /mail ${body}`])
  assert.deepEqual((await send(undefined, user, input)).sent, [`POST /api/run ${body}`])
  assert.deepEqual((await send('GET /mail', user, input)).sent, ['GET /mail?to=a&language=en'])
})

test('a transform is applied once, and its result is what is checked', async () => {
  const cents = z.object({ amount: z.number().transform((dollars) => dollars * 100) })
  const trimmed = z.object({ id: z.string().trim() })

  assert.deepEqual((await send('POST /a', { amount: 5 }, cents)).sent, ['POST /a {"amount":500}'])
  assert.deepEqual((await send('GET /a/:id', { id: ' .. ' }, trimmed)).sent, [])
})

test('a bigint that the schema produces is sent in the URL and rejected in the body', async () => {
  const input = z.object({ id: z.string().transform(BigInt) })
  const { outcome, sent } = await send('POST /a', { id: '7' }, input)

  assert.deepEqual((await send('GET /a/:id', { id: '7' }, input)).sent, ['GET /a/7'])
  assert.deepEqual((await send('GET /a', { id: '7' }, input)).sent, ['GET /a?id=7'])
  assert.deepEqual(sent, [])
  assert.ok(outcome.kind === 'failed')
  assert.equal(outcome.error.detail, 'id: a JSON body cannot contain a bigint')
})

test('a retry sends the same body although the caller changed the input', async () => {
  const world = new ManualWorld()
  await world.network.listen({ host: 'api', port: 1 }, notSent)
  const call = createClient({ world, resolve: () => 'http://api:1', external: ['api'] })
  const input = unchecked<{ cents: number }>()
  const api = contract('api', {
    pay: command({ input, idempotencyKey: () => 'k', http: { route: 'POST /a' } }),
  })
  const payment = { cents: 1 }

  const pending = call.outcome(edge(api, { deadline: '5s' }).pay, payment)
  payment.cents = 2
  await world.run(pending)

  const bodies = world.network.sent.map(({ body }) => new TextDecoder().decode(body))
  assert.ok(bodies.length > 1)
  assert.deepEqual(new Set(bodies), new Set(['{"cents":1}']))
})
