/**
 * Tests which tokens `jwt` accepts, and how it follows the issuer's keys.
 */
import assert from 'node:assert/strict'
import { createHmac, generateKeyPairSync, sign } from 'node:crypto'
import { test } from 'node:test'
import { contract, query, service } from 'holdfast/services'
import { jwt, type JwtOptions } from 'holdfast/jwt'
import { createTestIssuer, type TestIssuer } from 'holdfast-dev/tokens'
import { z } from 'zod'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld, settle } from '../../support/manual-world.ts'
import { bearer, type Harness, startHarness } from './harness.ts'

const profile = contract(
  'profile',
  { me: query({ input: z.object({}), output: z.unknown(), http: { route: 'GET /me' } }) },
  { principal: z.object({ id: z.string() }) },
)

interface Setup extends Harness {
  readonly world: ManualWorld
  readonly issuer: TestIssuer
  /** What the JWKS URL responds with. */
  readonly endpoint: { status: number; body: string; hangs: boolean }
  readonly statusOf: (token: string) => Promise<number>
}

async function start(options: JwtOptions = {}): Promise<Setup> {
  const world = new ManualWorld()
  const issuer = createTestIssuer({ clock: world.clock })
  const endpoint = { status: 200, body: issuer.environment.HOLDFAST_JWT_JWKS, hangs: false }
  await world.network.listen({ host: 'localhost', port: 9 }, async () => {
    if (endpoint.hangs) await new Promise(() => {})
    return { status: endpoint.status, headers: {}, body: Buffer.from(endpoint.body) }
  })
  const own = service(profile, noDatabase, {
    authenticate: jwt(options),
    authorize: { me: 'authenticated' },
    handlers: { me: ({ principal }) => principal },
  })
  const environment = { ...issuer.environment, HOLDFAST_JWT_JWKS: 'http://localhost:9/keys' }
  const harness = await startHarness(world, [own], { environment })
  const statusOf = async (token: string): Promise<number> =>
    (await harness.send('GET /me', bearer(token))).status
  return { ...harness, world, issuer, endpoint, statusOf }
}

const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url')

test('a valid token gives the handler its principal, without the other claims', async () => {
  const { send, issuer } = await start({ toPrincipal: (claims) => ({ ...claims, id: claims.sub }) })

  const response = await send('GET /me', bearer(issuer.token({ sub: 'ada', email: 'a@b.c' })))

  assert.deepEqual([response.status, response.text], [200, '{"id":"ada"}'])
  assert.equal(response.headers['cache-control'], 'no-store')
})

test('with `typ`, a token of another type or without one gets a 401', async () => {
  const { statusOf, world } = await start({ typ: 'at+jwt' })
  const statusOfType = async (options: JwtOptions): Promise<number> => {
    const issuing = service(profile, noDatabase, {
      authenticate: jwt(options),
      authorize: { me: 'authenticated' },
      handlers: { me: () => null },
    })
    const issuer = createTestIssuer({ system: { services: [issuing] }, clock: world.clock })
    return statusOf(issuer.token({ sub: 'ada' }))
  }

  assert.equal(await statusOfType({ typ: 'at+jwt' }), 200)
  assert.equal(await statusOfType({ typ: 'application/AT+JWT' }), 200)
  assert.equal(await statusOfType({ typ: 'JWT' }), 401)
  assert.equal(await statusOfType({}), 401)
  assert.throws(() => jwt({ typ: '' }), /typ must be a type/)
})

test('forged, expired and misdirected tokens get a 401 and are never logged', async () => {
  const running = await start()
  const { issuer, world, endpoint } = running
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const jwk = rsa.publicKey.export({ format: 'jwk' })
  endpoint.body = endpoint.body.replace('[', `[${JSON.stringify({ ...jwk, kid: 'rsa' })},`)
  const [header, payload, signature] = issuer.token({ sub: 'ada' }).split('.')
  const signWith = (fields: object, signer: (text: Buffer) => Buffer): string => {
    const text = `${encode(fields)}.${payload}`
    return `${text}.${signer(Buffer.from(text)).toString('base64url')}`
  }
  const pem = rsa.publicKey.export({ format: 'pem', type: 'spki' })
  const own = generateKeyPairSync('ed25519')
  const now = Math.floor(world.clock.wallMs() / 1_000)
  const tokens = {
    'alg none': `${encode({ alg: 'none' })}.${payload}.`,
    'the public key as an HMAC secret': signWith({ alg: 'HS256', kid: 'rsa' }, (text) =>
      createHmac('sha256', pem).update(text).digest(),
    ),
    'a key in the header': signWith(
      { alg: 'EdDSA', jwk: own.publicKey.export({ format: 'jwk' }), jku: 'http://localhost:9/own' },
      (text) => sign(null, text, own.privateKey),
    ),
    'a changed payload': `${header}.${issuer.token({ sub: 'root' }).split('.')[1]}.${signature}`,
    'another audience': issuer.token({ sub: 'ada', aud: 'other' }),
    'no audience': issuer.token({ sub: 'ada', aud: undefined }),
    'another issuer': issuer.token({ sub: 'ada', iss: 'other' }),
    expired: issuer.token({ sub: 'ada', exp: now - 6 }),
    'no expiry': issuer.token({ sub: 'ada', exp: undefined }),
    'not valid yet': issuer.token({ sub: 'ada', nbf: now + 60 }),
    'an empty subject': issuer.token({ sub: '' }),
    'too long': issuer.token({ sub: 'ada', padding: 'x'.repeat(8_192) }),
    'not a token': 'not-a-token-at-all',
  }
  const valid = signWith({ alg: 'RS256', kid: 'rsa' }, (text) =>
    sign('sha256', text, rsa.privateKey),
  )

  assert.equal(await running.statusOf(valid), 200)
  await Promise.all(
    Object.entries(tokens).map(async ([name, token]) => {
      const { status, headers } = await running.send('GET /me', bearer(token))
      assert.equal(status, 401, name)
      assert.equal(headers['www-authenticate'], 'Bearer realm="profile", error="invalid_token"')
    }),
  )
  const anonymous = await running.send('GET /me')
  assert.equal(anonymous.headers['www-authenticate'], 'Bearer realm="profile"')
  for (const token of [valid, ...Object.values(tokens)])
    assert.ok(!running.transcript().includes(token))
})

test('key-fetches-are-rate-limited: unknown key IDs cause at most one fetch in 10 seconds', async () => {
  const { world, issuer, statusOf } = await start()
  const flood = async (round: number): Promise<readonly number[]> => {
    const forgers = Array.from({ length: 30 }, (_, index) =>
      createTestIssuer({ secret: `${round} ${index}`, clock: world.clock }),
    )
    return Promise.all(forgers.map(async (each) => statusOf(each.token({ sub: 'eve' }))))
  }

  const statuses = [...(await flood(1)), ...(await flood(2))]
  assert.equal(world.network.sent.length, 1)
  await world.advance(10_000)
  statuses.push(...(await flood(3)))

  assert.equal(world.network.sent.length, 2)
  assert.deepEqual(new Set(statuses), new Set([401]))
  assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)
})

for (const [name, failure] of [
  ['an error status', { status: 500 }],
  ['a page that is not a key set', { body: '<html>' }],
] as const)
  test(`failed-fetch-keeps-the-keys: during an outage with ${name}, known keys work and unknown ones get a 503`, async () => {
    const { world, issuer, endpoint, statusOf, telemetry } = await start()
    const next = createTestIssuer({ secret: 'next', clock: world.clock })
    assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)

    Object.assign(endpoint, failure)
    await world.advance(7 * 86_400_000)

    assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)
    assert.equal(await statusOf(next.token({ sub: 'ada' })), 503)
    assert.equal(telemetry.filter(({ type }) => type === 'error').length, 1)
  })

test('failed-fetch-keeps-the-keys: an issuer that hangs delays a request with a known key by at most 500 ms', async () => {
  const { world, issuer, endpoint, statusOf } = await start()
  await statusOf(issuer.token({ sub: 'ada' }))
  endpoint.hangs = true
  await world.advance(300_000)

  const status = statusOf(issuer.token({ sub: 'ada' }))
  await settle()
  assert.equal(world.network.sent.length, 2)
  await world.advance(500)

  assert.equal(await status, 200)
})

test('successful-fetch-replaces-all-keys: a new key works on first use, and a removed key stops working', async () => {
  const { world, issuer, endpoint, statusOf } = await start()
  const next = createTestIssuer({ secret: 'next', clock: world.clock })
  assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)

  endpoint.body = next.environment.HOLDFAST_JWT_JWKS
  await world.advance(10_000)
  assert.equal(await statusOf(next.token({ sub: 'ada' })), 200)
  assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 401)

  endpoint.body = '{"keys":[]}'
  await world.advance(300_000)
  assert.equal(await statusOf(next.token({ sub: 'ada' })), 401)
})

test('a missing or insecure setting is reported at startup', async () => {
  await assert.rejects(start({ issuer: ({ MISSING }) => MISSING }), /issuer has no value/)
  await assert.rejects(start({ jwks: 'http://issuer.example/keys' }), /must be an https/)
  await assert.rejects(start({ jwks: 'keys.json' }), /neither a URL nor/)
  assert.throws(() => jwt({ algorithms: ['none'] }), /an algorithm is 'none'/)
})

test("another issuer's token does not fetch this issuer's keys", async () => {
  const { issuer, world, endpoint, statusOf } = await start()
  endpoint.status = 500
  const before = world.network.sent.length

  assert.equal(await statusOf(issuer.token({ sub: 'ada', iss: 'other' })), 401)
  assert.equal(world.network.sent.length, before)
})

test('a shared secret accepts only its own algorithm, under the declared scheme', async () => {
  const [current, previous] = ['c'.repeat(32), 'p'.repeat(32)]
  const { send, issuer, world } = await start({ scheme: 'Token', secret: [current, previous] })
  const statusOf = async (authorization: string): Promise<number> =>
    (await send('GET /me', { authorization })).status
  const signed = (secret: string, bits = 256, exp = world.clock.wallMs() / 1_000 + 60): string => {
    const text = `${encode({ alg: `HS${bits}` })}.${encode({ sub: 'ada', aud: 'holdfast-dev', exp })}`
    return `${text}.${createHmac(`sha${bits}`, secret).update(text).digest('base64url')}`
  }

  assert.equal(await statusOf(`Token ${signed(current)}`), 200)
  assert.equal(await statusOf(`token ${signed(previous)}`), 200)
  assert.equal(await statusOf(`Bearer ${signed(current)}`), 401)
  for (const token of [
    signed('x'.repeat(32)),
    signed(current, 512),
    signed(current, 256, -60),
    issuer.token({ sub: 'ada' }),
  ])
    assert.equal(await statusOf(`Token ${token}`), 401)
})

test('with a shared secret, a declared issuer and audience are checked', async () => {
  const options = { algorithms: ['HS512'], issuer: 'shop', audience: 'web' }
  const { statusOf, world } = await start(options)
  const own = service(profile, noDatabase, {
    authenticate: jwt(options),
    authorize: { me: 'anyone' },
    handlers: { me: () => null },
  })
  const issuer = createTestIssuer({ system: { services: [own] }, clock: world.clock })

  assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)
  assert.equal(await statusOf(issuer.token({ sub: 'ada', iss: 'other' })), 401)
  assert.equal(await statusOf(issuer.token({ sub: 'ada', aud: 'other' })), 401)
})

test('a token that the shared secret has signed for another purpose gets a 401', async () => {
  const options = { algorithms: ['HS256'] }
  const { statusOf, world } = await start(options)
  const own = service(profile, noDatabase, {
    authenticate: jwt(options),
    authorize: { me: 'anyone' },
    handlers: { me: () => null },
  })
  const issuer = createTestIssuer({ system: { services: [own] }, clock: world.clock })

  assert.equal(await statusOf(issuer.token({ sub: 'ada' })), 200)
  assert.equal(await statusOf(issuer.token({ sub: 'ada', aud: 'password-reset' })), 401)
  assert.equal(await statusOf(issuer.token({ sub: 'ada', aud: undefined })), 401)
  const environment = { HOLDFAST_JWT_SECRET: 's'.repeat(32) }
  await assert.rejects(startHarness(world, [own], { environment }), { fix: /`aud`/ })
})

test('a secret must be long, private, and the only kind of key', async () => {
  await assert.rejects(start({ secret: 'x'.repeat(31) }), /at least 32 bytes/)
  await assert.rejects(start({ secret: () => undefined }), /secret has no value/)
  await assert.rejects(
    start({ secret: (env) => env['HOLDFAST_JWT_SECRET']?.replace(/^/, '-----BEGIN') }),
    /PEM/,
  )
  assert.throws(() => jwt({ algorithms: ['HS256', 'RS256'] }), /cannot be combined/)
  assert.throws(() => jwt({ secret: 'x', jwks: '{}' }), /cannot be combined/)
})
