/**
 * Ordinary responses of external services are understood: business errors, any 2xx, compression and
 * redirects. The redirect rules are tested in src/calls/client/external/redirect.test.ts.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import { test } from 'node:test'
import { brotliCompressSync, deflateRawSync, deflateSync, gzipSync } from 'node:zlib'
import { withPrepare } from 'holdfast'
import { command, contract, edge, external, query, service, sql, system } from 'holdfast/services'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { createClient } from '../../../src/calls/client/client.ts'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { api, apiEdge, externalService, respond } from '../../support/external-service.ts'
import { json } from '../../support/scripted-server.ts'

const JSON_TYPE = { 'content-type': 'application/json' }
const RECEIPT = '{"id":"ch_1"}'
const DONE = { kind: 'ok', value: { id: 'ch_1' }, degraded: false }
const declined = { code: 'card_declined', message: 'no funds' }
const database = sql({ migrations: new URL('../../failures/support/layer/', import.meta.url) })

test('a declined card is a typed business error that is not retried and opens no circuit breaker', async () => {
  const { outcome, sent } = await externalService(json(402, { ...declined, internal: 1 }))

  for (let calls = 1; calls <= 50; calls += 1) {
    const result = await outcome(apiEdge.charge, {})
    assert.ok(result.kind === 'refused' && result.refusal.code === 'declined')
    assert.deepEqual(result.refusal.data satisfies { message: string }, declined)
    assert.equal(sent.length, calls)
  }
})

for (const [name, response, code, data] of [
  ['a shared status', json(402, { code: 'expired_card' }), 'expired', { code: 'expired_card' }],
  ['a 500', json(500, { code: 'expired_card' }), 'expired', { code: 'expired_card' }],
  ['a 200', json(200, { ok: false, id: 'ch_1' }), 'blocked', { ok: false }],
  ['an empty body', respond(404), 'gone', undefined],
  ['a text body', respond(404, {}, 'Not Found'), 'gone', 'Not Found'],
  ['a Holdfast problem', json(422, { refusal: 'declined', data: declined }), 'declined', declined],
] as const) {
  test(`a business error is recognized in ${name}`, async () => {
    const { outcome } = await externalService(response)

    assert.deepEqual(await outcome(apiEdge.charge, {}), {
      kind: 'refused',
      refusal: { code, data },
    })
  })
}

for (const [status, kind] of [
  [400, 'failed'],
  [402, 'failed'],
  [503, 'unknown'],
  [500, 'unknown'],
  [200, 'unknown'],
] as const) {
  test(`an unmapped ${status} has the response on the error, and not in its message`, async () => {
    const body = { detail: 'secret', fix: 'secret', refusal: 'secret', issues: ['secret'] }
    const headers = { 'request-id': 'r1', 'set-cookie': 'session=1' }
    const { outcome } = await externalService(json(status, body, headers))

    const result = await outcome(apiEdge.charge, {})

    assert.ok(result.kind === kind)
    const { response, message, fix, data } = result.error
    assert.deepEqual(response, {
      status,
      headers: { ...JSON_TYPE, 'request-id': 'r1' },
      body: JSON.stringify(body),
      isTruncated: false,
    })
    assert.doesNotMatch(JSON.stringify([message, fix, data]), /secret/)
  })
}

test('the body on an error is decompressed and truncated between characters', async () => {
  const body = gzipSync('€'.repeat(10_000))
  const { outcome } = await externalService(respond(400, { 'content-encoding': 'gzip' }, body))

  const result = await outcome(apiEdge.read, {})

  assert.ok(result.kind === 'failed')
  assert.equal(result.error.response?.body, '€'.repeat(2_730))
  assert.equal(result.error.response.isTruncated, true)
})

for (const [name, response] of Object.entries({
  JSON: json(200, { id: 'ch_1' }),
  text: respond(202, { 'content-type': 'text/plain' }, 'Accepted'),
  'malformed JSON': respond(201, JSON_TYPE, '{'),
  'malformed gzip': respond(200, { 'content-encoding': 'gzip' }, 'no'),
  'no body': respond(204),
})) {
  test(`a 2xx with ${name} is a success for a command without an output`, async () => {
    const { outcome } = await externalService(response)

    assert.deepEqual(await outcome(apiEdge.notify, {}), { ...DONE, value: undefined })
  })
}

for (const [name, encoding, body] of [
  ['gzip', 'GZip', gzipSync(RECEIPT)],
  ['deflate', 'deflate', deflateSync(RECEIPT)],
  ['raw deflate', 'deflate', deflateRawSync(RECEIPT)],
  ['Brotli', 'br', brotliCompressSync(RECEIPT)],
  ['two encodings', 'gzip, br', brotliCompressSync(gzipSync(RECEIPT))],
  ['identity', 'identity', RECEIPT],
] as const) {
  test(`a body in ${name} is decoded`, async () => {
    const headers = { ...JSON_TYPE, 'content-encoding': encoding }
    const { outcome } = await externalService(respond(200, headers, body))

    assert.deepEqual(await outcome(apiEdge.charge, {}), DONE)
  })
}

for (const [encoding, body, message] of [
  ['gzip', gzipSync(RECEIPT.padEnd(8 * 2 ** 20 + 1)), /over the limit of 8388608 bytes/],
  ['gzip', gzipSync(RECEIPT).subarray(0, 20), /not valid gzip/],
  ['compress', RECEIPT, /not one of gzip, deflate, br/],
  ['gzip, gzip, gzip', gzipSync(gzipSync(gzipSync(RECEIPT))), /3 content encodings/],
] as const) {
  test(`a body that cannot be decoded fails with '${message.source}'`, async () => {
    const headers = { ...JSON_TYPE, 'content-encoding': encoding }
    const { outcome } = await externalService(respond(200, headers, body))

    const result = await outcome(apiEdge.unkeyed, {})

    assert.ok(result.kind === 'unknown')
    assert.match(result.error.message, message)
  })
}

test('an invalid errorStatus is rejected where it is declared', () => {
  const base = { input: z.object({}), refuses: { declined: z.unknown() } }
  const route = 'POST /a'
  // @ts-expect-error -- 'other' is not a declared business error.
  const undeclared = command({ ...base, http: { route, errorStatus: { other: 402 } } })
  assert.throws(() => contract('a', { undeclared }), /'other', which is not declared/)
  for (const status of [302, 42, 402.5, []]) {
    const pay = command({ ...base, http: { route, errorStatus: { declined: status } } })
    assert.throws(() => contract('a', { pay }), /2xx, 4xx or 5xx/)
  }
  const pay = command({ ...base, http: { route, errorStatus: { declined: [402, 403] } } })
  const own = contract('own', { pay })
  assert.throws(
    () => service(own, database, { authorize: { pay: 'anyone' }, handlers: { pay: () => {} } }),
    /a single 4xx/,
  )
})

test('over HTTP, a retry, a redirect and gzip work, and no internal header is sent', async (t) => {
  const received: IncomingHttpHeaders[] = []
  const server = createServer(({ url, headers }, response) => {
    if (received.push(headers) === 1) response.writeHead(503).end()
    else if (url === '/charges') response.writeHead(308, { location: '/v2/charges' }).end()
    else
      response.writeHead(201, { ...JSON_TYPE, 'content-encoding': 'gzip' }).end(gzipSync(RECEIPT))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const network = httpNetwork()
  t.after(async () => {
    await network.close()
    server.close()
  })
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  const resolve = (): string => `http://127.0.0.1:${address.port}`
  const call = createClient({ world: nodeWorld(network), resolve, external: ['api'] })

  assert.deepEqual(await call.outcome(edge(api, { only: 'all', deadline: '60s' }).charge, {}), DONE)

  assert.equal(received.length, 3)
  for (const headers of received) {
    assert.equal(headers['user-agent'], 'holdfast')
    assert.equal(headers['accept-encoding'], 'gzip, deflate, br')
    assert.equal(headers['idempotency-key'], '"order-1"')
    assert.doesNotMatch(Object.keys(headers).join(), /holdfast-/)
  }
})

test('in the simulator, redirects and gzip work, and an error body does not reach our caller', async () => {
  const shop = contract('shop', { look: query({ input: z.object({}), output: z.string() }) })
  const shopService = service(shop, database, {
    uses: [apiEdge],
    handlers: {
      look: withPrepare(
        async ({ call }) => {
          const charge = await call.outcome(apiEdge.charge, {})
          return charge.kind === 'refused' ? call(apiEdge.read, {}) : undefined
        },
        () => 'the read did not fail',
      ),
    },
  })
  const services = [shopService]
  const results: string[] = []

  const { violations } = await simulate(system('shop', { services, external: [external(api)] }), {
    seeds: 1,
    faults: [],
    stubs: { api: () => ({ fetch: provider }) },
    allow: { noResult: ['shop.look'] },
    workload: async (w) => {
      const result = await w.client(shop).look.outcome({})
      assert.ok('error' in result)
      results.push(JSON.stringify([result.error.message, result.error]))
    },
  })

  assert.deepEqual(violations, [])
  assert.match(results[0] ?? '', /api responded with status 403/)
  assert.doesNotMatch(results[0] ?? '', /secret/)
})

function provider({ url }: Request): Response {
  const { pathname } = new URL(url)
  if (pathname === '/v1/read') return Response.json({ detail: 'secret' }, { status: 403 })
  if (pathname === '/charges')
    return new Response('', { status: 307, headers: { location: '/v2' } })
  const headers = { ...JSON_TYPE, 'content-encoding': 'gzip' }
  return new Response(gzipSync(JSON.stringify(declined)), { status: 402, headers })
}
