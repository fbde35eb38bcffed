/**
 * Tests API keys, sessions and gateway headers, the limits on floods, and the declaration checks.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service } from 'holdfast/services'
import { apiKey, type Authenticator, gatewayHeader, sessionCookie } from 'holdfast/auth'
import { z } from 'zod'
import { encodePrincipal } from '../../../src/core/runtime/principal.ts'
import { manualDatabase, noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { bearer, type Harness, startHarness } from './harness.ts'

const shape = { input: z.object({}), output: z.string() }
const site = contract(
  'site',
  {
    home: query({ ...shape, http: { route: 'GET /home' } }),
    me: query({ ...shape, http: { route: 'GET /me' } }),
    save: command({ ...shape, http: { route: 'POST /save' } }),
  },
  { principal: z.looseObject({ id: z.string() }) },
)
const who = ({ principal }: { principal: { id: string } | undefined }): string =>
  principal?.id ?? ''
const handlers = { home: who, me: who, save: who }
const authorize = { home: 'anyone', me: 'authenticated', save: 'authenticated' } as const
const SECRET = 'sk_live_0123456789abcdef'

async function start(
  authenticate: Authenticator | readonly Authenticator[],
  extra: { readonly quota?: { readonly perSecond: number; readonly burst: number } } = {},
): Promise<Harness> {
  const own = service(site, noDatabase, { authenticate, authorize, handlers, ...extra })
  return startHarness(new ManualWorld(), [own], { public: { trustedProxies: ['10.0.0.0/8'] } })
}

const byPrefix = apiKey({
  toPrincipal: ({ credential }) =>
    credential.startsWith('ok-') ? { id: credential.slice(3, 6) } : undefined,
})

test('principals-come-from-authenticators: a client cannot state its own principal, on either port', async () => {
  const { send, sendInternal } = await start(byPrefix)
  const forged = { 'holdfast-principal': encodePrincipal({ id: 'root' }) }

  assert.equal((await send('GET /me', forged)).status, 401)
  assert.equal((await send('GET /home', forged)).text, '""')
  assert.equal((await send('GET /me', { ...forged, ...bearer('ok-ada') })).text, '"ada"')
  assert.equal((await sendInternal('GET /me', forged)).status, 401)
  assert.equal((await send('POST /site/me', forged)).status, 404)
})

test('an invalid key is rejected even on an open route, and any authenticator can accept', async () => {
  const other = apiKey({ header: 'X-Api-Key', toPrincipal: () => ({ id: 'robot' }) })
  const { send } = await start([byPrefix, other])

  assert.equal((await send('GET /home', bearer('wrong'))).status, 401)
  assert.equal((await send('GET /me', { 'x-api-key': 'k' })).text, '"robot"')
})

test("a gateway's header counts only on a connection from a trusted proxy", async () => {
  const { send } = await start(gatewayHeader({ header: 'x-user' }))
  const headers = { 'x-user': 'ada', 'x-forwarded-for': '10.0.0.1' }

  assert.equal((await send('GET /me', headers, { from: '10.0.0.5' })).text, '"ada"')
  assert.equal((await send('GET /me', headers, { from: '203.0.113.9' })).status, 401)
})

test('a session is read from the database, and other origins cannot send commands with it', async (t) => {
  const world = new ManualWorld()
  const tables = `create table session (token text, id text); insert into session values ('s1', 'ada')`
  const database = await manualDatabase(world, tables)
  t.after(async () => database.close())
  const authenticate = sessionCookie({
    name: 'sid',
    trustedOrigins: ['https://app.example'],
    toPrincipal: async ({ credential, db }) => {
      if (credential === 'write') await db.query('delete from session')
      if (credential === SECRET) await db.query('select $1::text::uuid', [credential])
      return (await db.query('select id from session where token = $1', [credential])).rows[0]
    },
  })
  const own = service(site, noDatabase, { authenticate, authorize, handlers })
  const running = await startHarness(world, [own], { database })
  const { send } = running
  const save = async (headers: Record<string, string>): Promise<number> =>
    (await send('POST /save', { cookie: 'a=b; sid=s1', host: 'api.example', ...headers })).status

  assert.ok((await send('GET /me', { cookie: 'sid=write' })).status >= 500)
  assert.equal((await send('GET /me', { cookie: `sid=${SECRET}` })).status, 500)
  assert.ok(!running.transcript().includes(SECRET))
  assert.equal((await send('GET /home', { cookie: 'sid=expired' })).text, '""')
  assert.equal((await send('GET /me', { cookie: 'sid=expired' })).status, 401)
  assert.equal((await send('GET /me', { cookie: 'sid=s1; sid=planted' })).status, 401)
  assert.equal(
    (await send('GET /me', { cookie: 'sid=s1', 'sec-fetch-site': 'cross-site' })).status,
    200,
  )
  assert.equal(await save({}), 200)
  assert.equal(await save({ 'sec-fetch-site': 'same-origin' }), 200)
  assert.equal(await save({ 'sec-fetch-site': 'same-site', origin: 'https://app.example' }), 200)
  assert.equal(await save({ origin: 'https://api.example' }), 200)
  assert.equal(await save({ 'sec-fetch-site': 'same-site', origin: 'https://blog.example' }), 403)
  assert.equal(await save({ origin: 'https://evil.example' }), 403)
  assert.equal(await save({ origin: 'null' }), 403)
})

test('a CORS origin can send commands with a session only if it is allowed credentials', async (t) => {
  const world = new ManualWorld()
  const database = await manualDatabase(world, 'select 1')
  t.after(async () => database.close())
  const origin = 'https://app.example'
  const authenticate = sessionCookie({ name: 'sid', toPrincipal: () => ({ id: 'ada' }) })
  const own = service(site, noDatabase, { authenticate, authorize, handlers })
  const save = async (credentials: boolean): Promise<number> => {
    const http = { cors: { origins: [origin], credentials } }
    const { send } = await startHarness(world, [own], { database, http })
    return (await send('POST /save', { cookie: 'sid=s1', host: 'api.example', origin })).status
  }

  assert.deepEqual([await save(true), await save(false)], [200, 403])
})

test('a credential reaches no log or response through an error or a principal', async () => {
  const throwing = await start(
    apiKey({
      toPrincipal: ({ credential }) => {
        throw new RangeError(`bad key\n    at ${credential.slice(8)}`, { cause: credential })
      },
    }),
  )
  const leaking = await start(
    apiKey({ toPrincipal: ({ credential }) => ({ id: 'ada', credential }) }),
  )

  assert.equal((await throwing.send('GET /me', bearer(SECRET))).status, 500)
  assert.equal((await leaking.send('GET /me', bearer(SECRET))).status, 500)
  assert.match(throwing.transcript(), /RangeError[^]*credentials\.test\.ts/)
  assert.ok(!(throwing.transcript() + leaking.transcript()).includes(SECRET.slice(8)))
})

test('verification-has-an-address-budget: a flood of invalid keys is verified 100 times, and active users are unaffected', async () => {
  let lookups = 0
  const toPrincipal = ({ credential }: { credential: string }): object | undefined => {
    lookups += 1
    return credential.startsWith('ok') ? { id: credential } : undefined
  }
  const { send } = await start(apiKey({ toPrincipal }))
  await send('GET /me', bearer('ok-ada'))

  const statuses: number[] = []
  for (let index = 0; index < 300; index += 1) {
    const responses = await Promise.all([send('GET /me', bearer(`k${index}`)), send('GET /me')])
    statuses.push(responses[0].status)
  }

  assert.equal(lookups, 101)
  assert.deepEqual([statuses[99], statuses[100]], [401, 429])
  assert.equal((await send('GET /me', bearer('ok-ada'))).status, 200)
  assert.equal((await send('GET /me', bearer('ok-ben'), { from: '203.0.113.2' })).status, 200)
})

test('a quota counts each user once, across addresses and keys, and apart from others', async () => {
  const { send } = await start(byPrefix, { quota: { perSecond: 1, burst: 3 } })
  const status = async (key: string, from = '203.0.113.1'): Promise<number> =>
    (await send('GET /me', bearer(key), { from })).status

  const ada = [
    await status('ok-ada1'),
    await status('ok-ada1'),
    await status('ok-ada2', '203.0.113.2'),
  ]

  assert.deepEqual(ada, [200, 200, 200])
  assert.deepEqual([await status('ok-ada1'), await status('ok-ada3', '203.0.113.3')], [429, 429])
  assert.equal(await status('ok-ben'), 200)
  assert.equal((await send('GET /home')).status, 200)
})

test('one-rule-per-public-operation: a missing, surplus or unusable rule is rejected at run time too', () => {
  const declare = (options: object) => () =>
    service(site, noDatabase, { authenticate: byPrefix, authorize, handlers, ...options })

  assert.throws(declare({ authorize: undefined }), /set authorize\.home to/)
  assert.throws(declare({ authorize: { ...authorize, me: true } }), /set authorize\.me to/)
  assert.throws(declare({ authorize: { ...authorize, other: 'anyone' } }), /other matches no/)
  assert.throws(declare({ authenticate: [] }), /authorize\.me needs a principal/)
  assert.throws(declare({ tenancy: { role: 'none' } }), /tenancy\.role must match/)
})
