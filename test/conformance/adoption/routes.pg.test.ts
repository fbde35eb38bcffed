/**
 * Raw routes, optional keys and files, and conditional downloads, on the public port.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { apiKey, sessionCookie } from 'holdfast/auth'
import { download, errorBody, rawRoute, withUpload } from 'holdfast/http'
import { z } from 'zod'
import { generateNginxRoutes } from '../../../packages/dev/src/deploy/nginx.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { start } from './support.ts'

const Empty = z.object({})
const TEXT = '0123456789'
const MODIFIED = 'Mon, 05 Jan 2026 00:00:00 GMT'

const site = contract(
  'site',
  {
    open: rawRoute('/open/*'),
    closed: rawRoute('/closed'),
    count: command({
      input: Empty,
      output: z.int(),
      idempotencyKey: 'optional',
      idempotencyScope: 'principal',
      http: { route: 'POST /count' },
    }),
    attach: command({
      input: z.object({ title: z.string() }),
      output: z.string(),
      http: { route: 'POST /attach', upload: { maxBytes: 100, optional: true } },
    }),
    file: query({
      input: z.object({ how: z.string() }),
      output: download(),
      http: { route: 'GET /file/:how' },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

let count = 0
const toPrincipal = ({ credential }: { credential: string }) =>
  credential === 'ada' ? { id: 'ada' } : undefined

async function* inParts(text: string): AsyncGenerator<string> {
  yield* text.match(/.{1,3}/g) ?? []
}

const app = system('app', {
  http: { errorBody: errorBody(z.object({ error: z.string() }), ({ code }) => ({ error: code })) },
  services: [
    service(site, sql(), {
      authenticate: [apiKey({ toPrincipal }), sessionCookie({ name: 'session', toPrincipal })],
      authorize: {
        open: 'anyone',
        closed: 'authenticated',
        count: 'anyone',
        attach: 'anyone',
        file: 'anyone',
      },
      handlers: {
        async open({ request }) {
          const { method, url, headers } = request
          if (url.endsWith('/throw')) throw new Error('secret')
          if (url.endsWith('/huge')) return new Response(new Uint8Array(9_000_000))
          const seen = {
            method,
            url,
            from: headers.get('x-forwarded-for'),
            body: await request.text(),
          }
          const response = Response.json(seen, { status: 418 })
          response.headers.set('content-type', 'application/problem+json')
          for (const cookie of ['a=1', 'b=2']) response.headers.append('set-cookie', cookie)
          return response
        },
        closed: ({ principal }) => new Response(principal?.id),
        count: () => (count += 1),
        attach: withUpload(
          async ({ file }) => {
            const missing: typeof file = undefined
            return file === missing ? 'none' : file.name
          },
          ({ prepared, input }) => `${input.title} ${prepared}`,
        ),
        file({ input: { how } }) {
          if (how === 'text') return { body: TEXT }
          if (how === 'instant')
            return { body: TEXT, lastModified: new Date(MODIFIED).toTemporalInstant() }
          const known = { size: 10, etag: 'v1', lastModified: new Date(MODIFIED) }
          if (how === 'whole') return { ...known, body: () => inParts(TEXT) }
          if (how === 'late')
            return {
              ...known,
              etag: '"v1"',
              async *body(context) {
                yield* inParts(
                  TEXT.slice(context.range?.start, context.range && context.range.end + 1),
                )
              },
            }
          if (how === 'wrong') return { ...known, body: ({ range }) => inParts(range ? TEXT : '') }
          return {
            ...known,
            body: ({ range }) => inParts(TEXT.slice(range?.start, range && range.end + 1)),
          }
        },
      },
    }),
  ],
})

let running: ReturnType<typeof start> | undefined
const send = async (path: string, init?: RequestInit): Promise<Response> => {
  running ??= freshPostgresUrl().then((url) => start(app, { DATABASE_URL: url }))
  return fetch((await running).origin + path, init)
}
after(async () => (await running)?.[Symbol.asyncDispose]())

test('a raw route gets the request and sends the response unchanged, whatever the credential', async () => {
  const headers = {
    'x-forwarded-for': '203.0.113.7',
    authorization: 'Bearer old',
    origin: 'https://other.test',
  }
  const response = await send('/open/a/b?c=d', { method: 'POST', headers, body: 'x=1' })

  assert.equal(response.status, 418)
  assert.deepEqual(response.headers.getSetCookie(), ['a=1', 'b=2'])
  assert.deepEqual(await response.json(), {
    method: 'POST',
    url: response.url,
    from: '127.0.0.1',
    body: 'x=1',
  })
})

test('a raw route has the usual limits, and hides its errors', async () => {
  const body = 'x'.repeat(1_100_000)
  assert.equal((await send('/open/a', { method: 'PUT', body })).status, 413)
  assert.equal((await send('/open/..%5c;/admin')).status, 404)
  for (const path of ['/open/throw', '/open/huge'])
    assert.deepEqual(await (await send(path)).json(), { error: 'HF_HANDLER_FAILED' })
})

test('an authenticated raw route needs a credential, and refuses a write from another origin', async () => {
  const headers = {
    cookie: 'session=ada',
    origin: 'https://other.test',
    'sec-fetch-site': 'cross-site',
  }
  assert.equal((await send('/closed')).status, 401)
  assert.equal(await (await send('/closed', { headers })).text(), 'ada')
  for (const method of ['POST', 'DELETE'])
    assert.equal((await send('/closed', { method, headers })).status, 403)
})

test('a raw route needs a rule and a path of its own, and a proxy forwards all of that', () => {
  const handlers = { all: () => new Response() }
  const other = contract('other', { all: rawRoute('/file/*') })
  // @ts-expect-error The rule is missing.
  assert.throws(() => service(other, sql(), { handlers }), /authorize/)
  const services = [
    ...app.services,
    service(other, sql(), { handlers, authorize: { all: 'anyone' } }),
  ]
  assert.throws(() => system('app', { services }), /'GET \/file\/:how' overlaps the raw route/)
  assert.throws(() => rawRoute('/users/:id'), /without a method or parameters/)
  assert.match(generateNginxRoutes(app), /location ~ \^\/open\/\.\*\$ /)
})

const post = async (headers = {}) => (await send('/count', { method: 'POST', headers })).json()

test('an optional key deduplicates only the requests that have one', async () => {
  const key = { 'idempotency-key': 'k' }
  assert.deepEqual([await post(), await post(), await post(key), await post(key)], [1, 2, 3, 3])
  assert.deepEqual(await post({ 'idempotency-key': '' }), { error: 'HF_IDEMPOTENCY_KEY_MISSING' })
})

test('an optional file may be missing from a form', async () => {
  const attach = async (file?: File) => {
    const body = new FormData()
    body.append('title', 'Notes')
    if (file) body.append('file', file)
    return (await send('/attach', { method: 'POST', body })).json()
  }
  assert.deepEqual(
    [await attach(), await attach(new File(['x'], 'a.txt'))],
    ['Notes none', 'Notes a.txt'],
  )
  assert.equal((await send('/attach?title=x', { method: 'POST', body: '{}' })).status, 400)
})

async function get(how: string, headers: Record<string, string>): Promise<string> {
  const response = await send(`/file/${how}`, { headers })
  const body = response.ok ? await response.text() : ''
  return [response.status, response.headers.get('content-range'), body].filter(Boolean).join(' ')
}

test('a download sends the requested range, whether or not its function reads it', async () => {
  const expected = {
    '2-4': '206 bytes 2-4/10 234',
    '7-': '206 bytes 7-9/10 789',
    '-2': '206 bytes 8-9/10 89',
    '8-99': '206 bytes 8-9/10 89',
    '10-': '416 bytes */10',
    '-0': '416 bytes */10',
    '4-2': `200 ${TEXT}`,
    '0-1,4-5': `200 ${TEXT}`,
  }
  for (const how of ['text', 'whole', 'part', 'late'])
    for (const [range, result] of Object.entries(expected))
      assert.equal(await get(how, { range: `bytes=${range}` }), result, `${how} ${range}`)
  const wrong = await get('wrong', { range: 'bytes=2-4' }).catch(() => 'cut')
  assert.match(wrong, /^(?:500|cut)$/)
})

test('a download evaluates preconditions', async () => {
  const earlier = MODIFIED.replace('2026', '2025')
  const etag = (await send('/file/text')).headers.get('etag') ?? ''
  assert.equal(await get('text', { 'if-none-match': etag }), '304')
  assert.equal(await get('instant', { 'if-modified-since': MODIFIED }), '304')
  for (const [headers, status] of [
    [{ 'if-none-match': '"v0", W/"v1"' }, 304],
    [{ 'if-none-match': '"v0"', 'if-modified-since': MODIFIED }, 200],
    [{ 'if-modified-since': MODIFIED }, 304],
    [{ 'if-modified-since': earlier }, 200],
    [{ 'if-match': '"v0"' }, 412],
    [{ 'if-unmodified-since': earlier }, 412],
    [{ range: 'bytes=1-', 'if-range': '"v1"' }, 206],
    [{ range: 'bytes=1-', 'if-range': '"v0"' }, 200],
    [{ range: 'bytes=1-', 'if-range': 'W/"v1"' }, 200],
  ] as const)
    assert.equal(Number.parseInt(await get('part', headers)), status, JSON.stringify(headers))
})
