/**
 * Tests requests with several credentials, cookies, forms and the caching of anonymous responses.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { command, contract, query, service } from 'holdfast/services'
import { apiKey, sessionCookie } from 'holdfast/auth'
import { z } from 'zod'
import { formatCookie } from '../../../src/services/server/http/cookies.ts'
import { parseForm } from '../../../src/services/server/http/form.ts'
import { manualDatabase, noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { bearer, type Harness, startHarness } from './harness.ts'

const shape = { input: z.looseObject({}), output: z.string() }
const site = contract(
  'site',
  {
    me: query({ ...shape, http: { route: 'GET /me' } }),
    visit: query({ ...shape, http: { route: 'GET /visit' } }),
    cart: query({
      input: z.object({ cart: z.string().optional(), locale: z.string().optional() }),
      output: z.string(),
      http: { route: 'GET /cart', cookies: { cart: 'cart' }, headers: { locale: 'x-locale' } },
    }),
    login: command({ ...shape, http: { route: 'POST /login', form: true } }),
  },
  { principal: z.object({ id: z.string() }) },
)

function toPrincipal({ credential }: { credential: string }): object | undefined {
  return credential.startsWith('ok') ? { id: credential } : undefined
}

const database = await manualDatabase(new ManualWorld(), 'select 1')
after(async () => database.close())

async function start(): Promise<Harness> {
  const own = service(site, noDatabase, {
    authenticate: [
      apiKey({ header: 'x-api-key', toPrincipal }),
      sessionCookie({ name: 's', trustedOrigins: ['https://app.example'], toPrincipal }),
      apiKey({ toPrincipal: () => undefined }),
      apiKey({ toPrincipal }),
    ],
    authorize: { me: 'anyone', visit: 'anyone', cart: 'anyone', login: 'anyone' },
    handlers: {
      me: ({ principal }) => principal?.id ?? '',
      cart: () => '',
      visit: ({ response }) => {
        response.setHeader('Cache-Control', 'public, max-age=60, s-maxage=600')
        response.setCookie('visitor', '1')
        return ''
      },
      login: ({ response }) => {
        response.setCookie('s', 'ok')
        return ''
      },
    },
  })
  return startHarness(new ManualWorld(), [own], { database })
}

/** Sends 101 requests in turn, and returns the last two statuses. */
async function flood(headersOf: (index: number) => Record<string, string>): Promise<number[]> {
  const { send } = await start()
  const statuses: number[] = []
  for (let index = 0; index <= 100; index += 1) {
    statuses.push((await send('GET /me', headersOf(index))).status)
  }
  return statuses.slice(-2)
}

test('every-credential-is-verified: an invalid key is rejected and counted, before or after a valid credential', async () => {
  assert.deepEqual(await flood((n) => ({ 'x-api-key': `k${n}`, cookie: 's=ok' })), [401, 429])
  assert.deepEqual(await flood((n) => ({ ...bearer(`k${n}`), cookie: 's=ok' })), [401, 429])
})

test('every-credential-is-verified: guessed sessions are counted next to a valid key, but one expired session is not', async () => {
  assert.deepEqual(await flood((n) => ({ ...bearer('ok'), cookie: `s=${n}` })), [200, 429])
  assert.deepEqual(await flood(() => ({ ...bearer('ok'), cookie: 's=expired' })), [200, 200])
})

test('a command cannot have a GET route, which any website can make a browser request', () => {
  const remove = command({ ...shape, http: { route: 'GET /remove' } })
  const options = { authorize: { remove: 'anyone' }, handlers: { remove: () => '' } } as const

  assert.throws(() => service(contract('site', { remove }), noDatabase, options), { fix: /POST/ })
})

test('a session has the value that setCookie was given', async () => {
  const { send } = await start()
  const value = 'ok,b%41 é;'
  const [cookie = ''] = formatCookie('s', value).split(';')

  assert.equal((await send('GET /me', { cookie })).text, JSON.stringify(value))
  assert.equal((await send('GET /me', { cookie: 's=ok%zz' })).text, '"ok%zz"')
  assert.equal((await send('GET /me', { cookie: 's=ok%00' })).text, '""')
})

test('a page of a trusted origin can post a form, with or without a session', async () => {
  const { send } = await start()
  const form = {
    'content-type': 'application/x-www-form-urlencoded',
    'sec-fetch-site': 'same-site',
  }
  const post = async (headers: Record<string, string>): Promise<number> =>
    (await send('POST /login', { ...form, ...headers })).status

  assert.equal(await post({ origin: 'https://app.example', cookie: 's=ok' }), 200)
  assert.equal(await post({ origin: 'https://app.example' }), 200)
  assert.equal(await post({ origin: 'https://blog.example' }), 403)
  assert.equal(await post({}), 403)
})

test("a shared cache cannot give one anonymous client's response to another client", async () => {
  const { send } = await start()

  const cart = await send('GET /cart', { cookie: 'cart=1' })

  assert.equal(cart.headers['cache-control'], 'no-store')
  assert.equal(cart.headers['vary'], 'x-locale, cookie')
  assert.equal((await send('POST /login')).headers['cache-control'], 'no-store')
  assert.equal((await send('GET /visit')).headers['cache-control'], 'private, max-age=60')
  assert.equal((await send('GET /me')).headers['vary'], 'x-api-key, cookie, authorization')
})

async function parse(
  boundary: string,
  parts: readonly string[],
  parameters = '',
): Promise<unknown> {
  const body = `${parts.map((part) => `--${boundary}\r\n${part}\r\n`).join('')}--${boundary}--\r\n`
  const type = `multipart/form-data; ${parameters || `boundary=${boundary}`}`
  return (await parseForm(Buffer.from(body), type)).texts.get('a')?.values.length
}

test('a multipart form is bounded before it is parsed', async () => {
  const part = 'content-disposition: form-data; name="a"\r\n\r\n1'
  const many = (count: number): string[] => Array.from({ length: count }, () => part)
  const long = 'b'.repeat(71)

  assert.equal(await parse('b'.repeat(70), many(1_000)), 1_000)
  assert.equal(await parse('x=y z', [part], 'charset=utf-8; Boundary="x=y z"'), 1)
  await assert.rejects(parse(long, [part]), /boundary of 1 to 70/)
  await assert.rejects(parse(long, [part], `boundary=${long}; boundary=c`), /not a valid multipart/)
  // The parser would report the last part, which is malformed.
  await assert.rejects(parse('b', [...many(1_001), 'x']), /more than 1000 values/)
  await assert.rejects(parse('b', ['a:c\r\n'.repeat(8) + part]), /within 8 lines/)
  await assert.rejects(parse('b', [`a:${'c'.repeat(1_024)}\r\n${part}`]), /1024 bytes/)
})
