/**
 * Tests a system's own error body and validation status, on the server, in OpenAPI and in the client.
 */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { contract, query, service, system } from 'holdfast/services'
import { errorBody, type PublicError } from 'holdfast/http'
import { jwt } from 'holdfast/jwt'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { z } from 'zod'
import { generateClient, generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { createGateway } from '../../../src/services/host/gateway.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { startHarness } from '../auth/harness.ts'

const seats = contract(
  'seats',
  {
    check: query({
      input: z.object({ seat: z.string().min(2, 'short').regex(/\d/, 'no row') }),
      output: z.string(),
      refuses: { taken: z.object({ by: z.string() }) },
      http: { route: 'POST /check', errorStatus: { taken: 409 } },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

const seatService = service(seats, noDatabase, {
  authenticate: jwt({ scheme: 'Token' }),
  authorize: { check: 'authenticated' },
  handlers: {
    check: async ({ input: { seat }, refuse }) => {
      if (seat === 'bug1') throw new Error('a secret')
      if (seat === 'slow1') await new Promise(() => {})
      return seat === 'A1' ? refuse.taken({ by: 'ben' }) : 'free'
    },
  },
})

const Body = z.object({ error: z.string().min(1) })

async function start(format = ({ code }: PublicError) => ({ error: code })) {
  const world = new ManualWorld()
  const seen: PublicError[] = []
  const body = errorBody(Body, (error) => {
    seen.push(error)
    return format(error)
  })
  const http = { errorBody: body, validationStatus: 422 } as const
  const issuer = createTestIssuer({ clock: world.clock })
  const harness = await startHarness(world, [seatService], {
    http,
    environment: issuer.environment,
  })
  const token = issuer.token({ sub: 'ada' })
  const check = async (seat: string) => {
    const { status, text } = await harness.send(
      'POST /check',
      { authorization: `Token ${token}` },
      { body: { seat } },
    )
    return [status, JSON.parse(text)]
  }
  return {
    ...harness,
    world,
    seen,
    token,
    check,
    shop: system('shop', { services: [seatService], http }),
  }
}

test('refusals, invalid inputs and bugs have the declared body', async () => {
  const { check, seen, telemetry } = await start()

  assert.deepEqual(await check('B1'), [200, 'free'])
  assert.deepEqual(await check('A1'), [409, { error: 'taken' }])
  assert.deepEqual(await check('1'), [422, { error: 'HF_INPUT_INVALID' }])
  assert.deepEqual(await check('bug1'), [500, { error: 'HF_HANDLER_FAILED' }])
  assert.partialDeepStrictEqual(seen, [
    { kind: 'refusal', data: { by: 'ben' } },
    { kind: 'failure', status: 422, issues: [{ path: 'seat', message: 'short' }] },
  ])
  assert.partialDeepStrictEqual(telemetry, [{ type: 'request.completed', status: 422 }])
  assert.doesNotMatch(JSON.stringify(seen), /secret/)
})

test('a prebuilt rejection is formatted once and keeps its headers', async () => {
  const { send, seen } = await start()

  await send('POST /check')
  const { text, headers } = await send('POST /check')

  assert.equal(text, '{"error":"HF_UNAUTHENTICATED"}')
  assert.partialDeepStrictEqual(headers, {
    'content-type': 'application/json',
    'www-authenticate': 'Token realm="seats"',
    vary: 'accept',
  })
  assert.deepEqual(
    seen.map(({ data }) => data),
    [{ credential: 'missing' }],
  )
})

test('on the internal port, only a declared route is formatted', async () => {
  const { sendInternal } = await start()

  const call = await sendInternal('POST /seats/check')

  assert.deepEqual([call.status, JSON.parse(call.text).code], [400, 'HF_INPUT_INVALID'])
  assert.equal((await sendInternal('POST /check')).text, '{"error":"HF_UNAUTHENTICATED"}')
})

test('a body that violates its schema is logged and replaced by problem details', async () => {
  const { check, telemetry } = await start(() => ({ error: '' }))

  assert.partialDeepStrictEqual(await check('A1'), [409, { refusal: 'taken' }])
  assert.partialDeepStrictEqual(telemetry, [{ type: 'error', operation: 'error body' }])
})

test("the gateway's own errors have the declared body", async () => {
  const gateway = createGateway((await start()).shop, new Map())
  const request = {
    method: 'POST',
    headers: {},
    signal: AbortSignal.any([]),
    readBody: () => new Uint8Array(),
  }

  for (const [path, error] of Object.entries({
    '/other': 'HF_OPERATION_UNKNOWN',
    '/check': 'HF_DRAINING',
  })) {
    const { body } = await gateway({ ...request, path })
    assert.deepEqual(JSON.parse(Buffer.from(body).toString()), { error })
  }
})

test('the generated client keeps its four outcomes, and lists issues by field', async () => {
  const { shop, send, token, world } = await start()
  const source = stripTypeScriptTypes(generateClient(seats, shop))
  const { seatsClient } = await import(`data:text/javascript,${encodeURIComponent(source)}`)
  const fetch = async (path: string, init: { headers: Record<string, string>; body: string }) => {
    const pending = send(`POST ${path}`, init.headers, { body: JSON.parse(init.body) })
    if (init.body.includes('slow')) await world.advance(5_000)
    const { text, ...head } = await pending
    return new Response(text, head)
  }
  const { check } = seatsClient({ origin: '', token, fetch, maxAttempts: 1, deadlineMs: 60_000 })

  assert.deepEqual(await check({ seat: 'B1' }), { kind: 'ok', value: 'free' })
  assert.partialDeepStrictEqual(await check({ seat: 'A1' }), {
    kind: 'refused',
    refusal: { code: 'taken', data: { by: 'ben' } },
    body: { error: 'taken' },
  })
  assert.partialDeepStrictEqual(await check({ seat: '' }), {
    kind: 'failed',
    failure: { status: 422, issues: { seat: ['short', 'no row'] } },
  })
  assert.equal((await check({ seat: 'bug1' })).kind, 'failed')
  assert.partialDeepStrictEqual(await check({ seat: 'slow1' }), {
    kind: 'unknown',
    failure: { body: { error: 'HF_DEADLINE_EXPIRED' } },
  })
})

test('OpenAPI describes the body, the status and the scheme', async () => {
  const document = generateOpenApi((await start()).shop)

  const own = {
    content: { 'application/json': { schema: { $ref: '#/components/schemas/error' } } },
  }
  assert.partialDeepStrictEqual(document, {
    paths: { '/check': { post: { responses: { 401: own, 409: own, 422: own, default: own } } } },
    components: {
      schemas: { error: { required: ['error'] } },
      securitySchemes: { jwt: { type: 'apiKey', name: 'Authorization' } },
    },
  })
  assert.deepEqual(await new Validator().validate(document), { valid: true })
})

test('invalid error settings are rejected', () => {
  for (const http of [{ validationStatus: 409 }, { errorBody: () => ({}) }])
    assert.throws(() => system('shop', { services: [], http: http as never }), {
      code: 'HF_DECLARATION_INVALID',
    })
})
