/**
 * Tests that every request gets exactly one accurate response. Most of the requests are hostile,
 * and they go through `server.handle` to a real database.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serverStages } from './server-pipeline.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../core/base/world/node.ts'
import { pglite } from '../../../test/support/databases.ts'
import { paymentsService, paymentsSystem } from '../../../test/support/payments.ts'
import { authorize, charge, payRequest, paymentsShop } from '../../../test/support/payments-shop.ts'
import { type RequestOptions, createTestServer } from '../../../test/support/test-server.ts'

test('the stages are in the expected order, and each explains its position', () => {
  assert.deepEqual(
    serverStages.map(({ name }) => name),
    [
      'sockets',
      'identity',
      'telemetry',
      'response headers',
      'retry-after jitter',
      'position report',
      'error mapping',
      'access',
      'route',
      'drain',
      'events',
      'deadline',
      'position token',
      'credentials',
      'quota',
      'admission',
      'limit',
      'timeout',
      'in-flight slot',
      'authenticate',
      'overrides',
      'deferred quota',
      'shared quota',
      'body',
      'input',
      'await events',
      'authorize',
      'webhook overrides',
      'key',
      'scheduling',
      'execution',
    ],
  )
  assert.ok(serverStages.every(({ why }) => why.length > 40))
})

const deep = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels)
const hostile: readonly (readonly [string, RequestOptions, number, string])[] = [
  ['malformed JSON', { ...authorize, body: '{"orderId":' }, 400, 'HF_REQUEST_MALFORMED'],
  [
    'bytes that are not UTF-8',
    { ...authorize, body: Uint8Array.of(0x22, 0xff, 0x22) },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  [
    'JSON nested 1,000 levels deep',
    { ...authorize, body: deep(1_000) },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  [
    'JSON nested 500,000 levels deep',
    { ...authorize, body: deep(500_000) },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  [
    'a __proto__ key',
    { ...authorize, body: String.raw`{"\u005f_proto__":{"isAdmin":true}}` },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  ['a body of 10 MB', { ...authorize, body: 'x'.repeat(10_000_000) }, 413, 'HF_BODY_TOO_LARGE'],
  ['wrong types', { ...authorize, body: { orderId: 1, cents: '5' } }, 400, 'HF_INPUT_INVALID'],
  ['no body', { path: '/payments/authorize' }, 400, 'HF_INPUT_INVALID'],
  ['a body that is null', { ...authorize, body: null }, 400, 'HF_INPUT_INVALID'],
  [
    'an unsupported content type',
    { ...authorize, headers: { 'content-type': 'text/plain' } },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  [
    'a compressed body',
    { ...authorize, headers: { 'content-encoding': 'gzip' } },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  ['an unknown operation', { path: '/payments/steal', body: {} }, 404, 'HF_OPERATION_UNKNOWN'],
  [
    'the name of an inherited property',
    { path: '/payments/constructor', body: {} },
    404,
    'HF_OPERATION_UNKNOWN',
  ],
  [
    'an internal property of the contract',
    { path: '/payments/~contract', body: {} },
    404,
    'HF_OPERATION_UNKNOWN',
  ],
  [
    'a wrong method',
    { method: 'DELETE', path: '/payments/authorize' },
    405,
    'HF_METHOD_NOT_ALLOWED',
  ],
  [
    'a path that is not UTF-8',
    { method: 'GET', path: '/accounts/%ff' },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  [
    'a non-object body with path parameters',
    { method: 'PUT', path: '/authorizations/o1', body: [] },
    400,
    'HF_REQUEST_MALFORMED',
  ],
  ['a missing key', { path: '/payments/pay', body: charge }, 400, 'HF_IDEMPOTENCY_KEY_MISSING'],
  ['an empty key', payRequest('""'), 400, 'HF_IDEMPOTENCY_KEY_INVALID'],
  ['a key of 256 characters', payRequest('k'.repeat(256)), 400, 'HF_IDEMPOTENCY_KEY_INVALID'],
  ['two keys', payRequest('"a", "b"'), 400, 'HF_IDEMPOTENCY_KEY_INVALID'],
  ['a key without a closing quote', payRequest('"a'), 400, 'HF_IDEMPOTENCY_KEY_INVALID'],
  [
    'an empty derived key',
    { ...authorize, body: { ...charge, orderId: '' } },
    400,
    'HF_IDEMPOTENCY_KEY_INVALID',
  ],
  [
    'a derived key with NUL',
    { ...authorize, body: { ...charge, orderId: 'a\0b' } },
    400,
    'HF_IDEMPOTENCY_KEY_INVALID',
  ],
  ...['0', '-1', '1.5', '1e3', 'soon', '', ' 5', '9'.repeat(40)].map(
    (text) =>
      [
        `the deadline '${text.slice(0, 9)}'`,
        { ...authorize, headers: { 'holdfast-deadline-ms': text } },
        400,
        'HF_REQUEST_MALFORMED',
      ] as const,
  ),
]

test('each hostile request is rejected with a specific code, no effect and a suggested fix', async () => {
  const shop = await paymentsShop()

  for (const [name, request, status, code] of hostile) {
    const response = await shop.send(request)

    assert.deepEqual([response.status, response.json['code']], [status, code], name)
    assert.equal(response.headers['content-type'], 'application/problem+json', name)
    assert.equal(response.json['effect'], 'none', name)
    assert.ok(String(response.json['fix']).length > 10, name)
    assert.doesNotMatch(response.text, /node_modules|\.ts|at Object/, name)
  }
  assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
  assert.equal(await shop.queryNumber('select count(*) from hf.inbox'), 0)
  assert.equal(Reflect.get({}, 'isAdmin'), undefined)
  assert.equal(shop.inFlight(), 0)
  assert.equal(
    shop.telemetry.filter((each) => each.type === 'request.completed').length,
    hostile.length,
  )
})

test('each invalid field is listed', async () => {
  const shop = await paymentsShop()

  const { json } = await shop.send({ ...authorize, body: { orderId: 1, cents: '5' } })

  const issues = JSON.stringify(json['issues'])
  assert.match(issues, /"path":"orderId"/)
  assert.match(issues, /"path":"cents"/)
})

test('a wrong method gets an Allow header', async () => {
  const shop = await paymentsShop()

  const { headers } = await shop.send({ method: 'GET', path: '/payments/authorize' })

  assert.equal(headers['allow'], 'POST')
})

test('an invalid caller name becomes anonymous, and an unknown path is not used as a telemetry name', async () => {
  const shop = await paymentsShop()

  await shop.send({ ...authorize, headers: { 'holdfast-caller': "x'; drop table charge;--" } })
  await shop.send({ path: `/${'x'.repeat(5_000)}` })

  const seen = shop.telemetry.map(
    (each) => each.type === 'request.completed' && [each.caller, each.operation],
  )
  assert.deepEqual(seen, [
    ['anonymous', 'payments.authorize'],
    ['anonymous', 'unknown'],
  ])
})

test('the response has a traceparent only if the request had no valid one', async () => {
  const shop = await paymentsShop()
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
  const responseTraceparent = async (
    headers: Readonly<Record<string, string>>,
  ): Promise<string | undefined> =>
    (await shop.send({ ...authorize, headers })).headers['traceparent']

  assert.equal(await responseTraceparent({ traceparent }), undefined)
  assert.match((await responseTraceparent({})) ?? '', /^00-[0-9a-f]{32}-[0-9a-f]{16}-00$/)
  assert.match((await responseTraceparent({ traceparent: 'nonsense' })) ?? '', /^00-[0-9a-f]{32}-/)
})

test('path parameters become input fields and override the body', async () => {
  const shop = await paymentsShop()

  const response = await shop.send({
    method: 'PUT',
    path: '/authorizations/o%207',
    body: { orderId: 'o1', cents: 3 },
  })

  assert.equal(response.status, 201)
  assert.equal(await shop.queryNumber("select count(*) from charge where order_id = 'o 7'"), 1)
})

test('a handler that hangs gets a response with an unknown effect at the deadline', async () => {
  const { promise: never, resolve: end } = Promise.withResolvers<void>()
  const shop = await paymentsShop(pglite, { beforePay: () => never })

  const response = await shop.send({
    ...payRequest('k1', { 'holdfast-deadline-ms': '30' }),
  })
  end()

  assert.deepEqual(
    [response.status, response.json['code'], response.json['effect']],
    [504, 'HF_DEADLINE_EXPIRED', 'unknown'],
  )
})

test('a hung request whose caller disconnected stops counting as in flight at its deadline', async () => {
  const { promise: never, resolve: end } = Promise.withResolvers<void>()
  const { promise: isRunning, resolve: running } = Promise.withResolvers<void>()
  const beforePay = async (): Promise<void> => {
    running()
    await never
  }
  const shop = await paymentsShop(pglite, { beforePay })
  const caller = new AbortController()

  const { signal } = caller
  const work = shop.send({ ...payRequest('k1', { 'holdfast-deadline-ms': '50' }), signal })
  await isRunning
  caller.abort()
  await work
  const inFlight = shop.inFlight()
  end()

  assert.equal(inFlight, 0)
})

test('a draining service rejects new requests, and finishes draining when running requests end', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const { promise: isRunning, resolve: running } = Promise.withResolvers<void>()
  const shop = await paymentsShop(pglite, {
    beforePay: async () => {
      running()
      await mayEnd
    },
  })
  const work = shop.send(payRequest('k1'))
  await isRunning

  let isDrained = false
  const drained = shop.drain().then(() => (isDrained = true))
  const rejected = await Promise.all(Array.from({ length: 20 }, () => shop.send(authorize)))
  const wasDrained = isDrained
  end()

  for (const { status, json } of rejected)
    assert.deepEqual([status, json['code']], [503, 'HF_DRAINING'])
  const seconds = new Set(rejected.map(({ headers }) => headers['retry-after']))
  assert.deepEqual(
    seconds,
    new Set(['1', '2']),
    'jitter-never-shortens-retry-after: the callers do not all retry at once',
  )
  assert.equal(wasDrained, false)
  assert.equal((await work).status, 200)
  await drained
  assert.equal(shop.inFlight(), 0)
})

test('event deliveries go through the same handler as calls', async () => {
  const shop = await paymentsShop()

  const response = await shop.send({ path: '/holdfast/events', body: { not: 'a CloudEvent' } })

  assert.equal(response.json['code'], 'HF_REQUEST_MALFORMED')
  assert.match(String(response.json['detail']), /cloudevents/)
  assert.equal(shop.telemetry.filter((each) => each.type === 'request.completed').length, 0)
})

test('an unreachable database is reported with its own code and no effect', async () => {
  const unreachable = openDatabase(
    {
      exclusive: false,
      acquire: () =>
        Promise.reject(new HoldfastError('HF_DB_UNREACHABLE', { detail: 'at secret.internal' })),
      close: () => Promise.resolve(),
    },
    { clock: nodeClock, timers: nodeTimers, random: nodeRandom },
  )
  const service = paymentsService()
  const shop = createTestServer(unreachable, { service, system: paymentsSystem(service) })

  const response = await shop.send(authorize)

  assert.deepEqual(
    [response.status, response.json['code'], response.json['effect']],
    [503, 'HF_DB_UNREACHABLE', 'none'],
  )
  assert.doesNotMatch(response.text, /secret/)
})
