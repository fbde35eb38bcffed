/**
 * What the public API of `notes.ts` must do wherever it is served: on its own port, mounted in
 * another framework, and in the simulator.
 */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { signWebhook } from 'holdfast-dev/sim'
import { fieldOf, json } from './notes.ts'

/** Where the API is served. */
export interface Target {
  /** Sends a request to a path below the base path, without following redirects. */
  readonly send: (path: string, init?: RequestInit) => Promise<Response>
  /** An ID that no other test has used. */
  readonly id: string
  readonly secret: string
}

const APP = 'https://app.example'
const FORM = { 'content-type': 'application/x-www-form-urlencoded' }

async function countOf({ send }: Target, id: string): Promise<unknown> {
  const response = await send(`/notes/${id}`)
  return response.status === 404 ? 0 : response.json()
}

/** The behaviors, by test name. */
export const behaviors: Readonly<Record<string, (target: Target) => Promise<void>>> = {
  'headers and cookies are input, and the response is replayed with its headers': async ({
    send,
    id,
  }) => {
    const headers = { 'idempotency-key': id, 'x-locale': 'de', cookie: 'a=1; theme=light' }
    const create = (more = {}): Promise<Response> =>
      send('/notes', json('POST', { id, text: 'hi' }, { ...headers, ...more }))

    const responses = [
      await create(),
      await create({ cookie: 'a=2; theme=light', 'user-agent': 'new' }),
    ]

    for (const response of responses) {
      assert.deepEqual(
        [response.status, await response.json()],
        [201, { locale: 'de', theme: 'light' }],
      )
      assert.equal(response.headers.get('location'), `/api/notes/${id}`)
    }
    assert.deepEqual(responses[0]?.headers.getSetCookie(), [
      `last=${id}; Max-Age=3600; Path=/; HttpOnly; Secure; SameSite=Lax`,
      'theme=dark; Path=/; Secure; SameSite=Lax',
    ])
    assert.deepEqual(responses[1]?.headers.getSetCookie(), [])
    assert.equal(responses[1]?.headers.get('idempotency-replayed'), 'true')
    assert.equal(
      await fieldOf(await create({ 'x-locale': 'en' }), 'code'),
      'HF_IDEMPOTENCY_KEY_MISMATCH',
    )
  },

  'a header or cookie field cannot be forged in the body, and errors do not quote it': async ({
    send,
    id,
  }) => {
    const key = { 'idempotency-key': id }
    for (const [path, body] of [
      ['/notes', { theme: 'dark' }],
      ['/notes?theme=dark', {}],
      ['/notes?locale[json]="de"', {}],
    ] as const) {
      const response = await send(path, json('POST', { id, text: '', ...body }, key))
      assert.equal(await fieldOf(response, 'code'), 'HF_REQUEST_MALFORMED', path)
    }
    const invalid = await send(
      '/notes',
      json('POST', { id, text: '' }, { ...key, cookie: 'theme=x' }),
    )
    assert.equal(
      await fieldOf(invalid, 'detail'),
      "theme: the cookie 'theme' is missing or invalid",
    )
  },

  'an injected header rolls the transaction back': async (target) => {
    const { send, id } = target
    const response = await send(
      '/notes',
      json('POST', { id, text: 'a\r\nset-cookie: admin=1' }, { 'idempotency-key': id }),
    )

    assert.deepEqual(
      [response.status, response.headers.getSetCookie(), response.headers.get('location')],
      [500, [], null],
    )
    assert.equal(await countOf(target, id), 0)
  },

  'each business error has its status, also when it is replayed': async ({ send, id }) => {
    const create = (key: string, text: string): Promise<Response> =>
      send('/notes', json('POST', { id, text }, { 'idempotency-key': id + key }))
    assert.equal((await create('a', 'rude')).status, 422)
    await create('b', 'hi')

    for (const response of [await create('c', 'hi'), await create('c', 'hi')]) {
      assert.deepEqual([response.status, await fieldOf(response, 'status')], [409, 409])
      assert.equal(response.headers.get('location'), `/api/notes/${id}`)
    }
  },

  'a business error has the fields of other errors, and its replay is identical': async ({
    send,
    id,
  }) => {
    const create = (): Promise<Response> =>
      send('/notes', json('POST', { id, text: 'rude' }, { 'idempotency-key': id }))

    const first = await create()
    const text = await first.text()

    assert.equal(first.headers.get('content-type'), 'application/problem+json')
    assert.partialDeepStrictEqual(JSON.parse(text), {
      status: 422,
      code: 'rude',
      detail: "the request was refused with the business error 'rude'",
      effect: 'none',
      traceId: first.headers.get('traceparent')?.split('-')[1],
      refusal: 'rude',
    })
    assert.equal(await (await create()).text(), text)
  },

  'the query string is decoded on every method': async ({ send }) => {
    const listed = await send('/notes?limit=5&pinned=false&tags=a&since=2026-01-02')
    const edited = await send('/notes/7?dryRun=true', json('PATCH', { text: 'x' }))

    assert.deepEqual(await listed.json(), {
      limit: 5,
      pinned: false,
      tags: ['a'],
      since: '2026-01-02T00:00:00.000Z',
    })
    assert.deepEqual(await edited.json(), { id: '7', text: 'x', dryRun: true })
    for (const query of [
      'dryRun',
      'dryRun=yes',
      'text=y',
      'x=%ff',
      '__proto__=1',
      'x[json]={"__proto__":1}',
    ])
      assert.equal(
        (await send(`/notes/7?${query}`, json('PATCH', { text: 'x' }))).status,
        400,
        query,
      )
  },

  'HEAD and OPTIONS are answered, and 204 has no body': async ({ send }) => {
    const head = await send('/notes', { method: 'HEAD' })
    const options = await send('/notes', { method: 'OPTIONS' })
    const deleted = await send('/session', { method: 'DELETE' })

    assert.deepEqual([head.status, await head.text()], [200, ''])
    assert.deepEqual(
      [options.status, options.headers.get('allow')],
      [204, 'GET, HEAD, POST, OPTIONS'],
    )
    assert.deepEqual([deleted.status, await deleted.text()], [204, ''])
    assert.match(deleted.headers.getSetCookie().join(), /^theme=; .*Max-Age=0$/)
  },

  'only a listed origin gets CORS headers, on errors too': async ({ send }) => {
    const preflight = (origin: string): Promise<Response> =>
      send('/notes', {
        method: 'OPTIONS',
        headers: { origin, 'access-control-request-method': 'POST' },
      })
    const { headers } = await preflight(APP)
    const missing = await send('/notes/none', { headers: { origin: APP } })

    assert.equal(headers.get('access-control-allow-credentials'), 'true')
    assert.match(
      headers.get('access-control-allow-headers') ?? '',
      /^authorization.*idempotency-key.*x-locale/,
    )
    assert.equal(missing.headers.get('vary'), 'x-locale, origin')
    for (const path of ['/notes/none', '/notes?limit=x', '/nowhere', '/forms']) {
      const response = await send(path, { headers: { origin: APP } })
      assert.deepEqual(
        [response.ok, response.headers.get('access-control-allow-origin')],
        [false, APP],
        path,
      )
    }
    for (const origin of ['null', `${APP}.evil.example`, 'http://app.example'])
      assert.equal((await preflight(origin)).headers.get('access-control-allow-origin'), null)
  },

  'forms are decoded, bounded and opt-in': async ({ send, id }) => {
    const post = (path: string, body: string): Promise<Response> =>
      send(path, { method: 'POST', headers: { ...FORM, 'idempotency-key': id }, body })
    const postParts = (
      ...parts: readonly (readonly [disposition: string, value: string])[]
    ): Promise<Response> =>
      send('/forms', {
        method: 'POST',
        headers: { 'content-type': 'multipart/form-data; boundary=FormBoundary' },
        body: `${parts.map(([name, value]) => `--FormBoundary\r\nContent-Disposition: form-data; ${name}\r\n\r\n${value}\r\n`).join('')}--FormBoundary--\r\n`,
      })

    const submitted = await post('/forms', `id=${id}+a&stars=&agree=on&constructor[prototype][x]=1`)
    const parts = await postParts(['name="id"', `${id}m`], ['name="stars"', '4'])
    const upload = await postParts(['name="id"', id], ['name="f"; filename="f"', 'x'])

    assert.deepEqual(
      [submitted.status, submitted.headers.get('x-input')],
      [303, `{"id":"${id} a","agree":true}`],
    )
    assert.equal(parts.headers.get('x-input'), `{"id":"${id}m","stars":4,"agree":false}`)
    assert.equal(upload.status, 400)
    assert.equal((await post('/forms', `id=${id}${'&x=1'.repeat(1_000)}`)).status, 400)
    assert.equal((await post('/forms', `id=${id}&__proto__=1`)).status, 400)
    assert.equal((await post('/notes', `id=${id}&text=x`)).status, 400)
  },

  'another site cannot post a form or a query string': async ({ send, id }) => {
    const post = async (headers: Record<string, string>): Promise<number> =>
      (await send(`/forms?id=${id}`, { method: 'POST', headers })).status
    const evil = { origin: 'https://evil.example' }

    assert.equal(await post({ ...evil, 'sec-fetch-site': 'cross-site' }), 403)
    assert.equal(await post({ ...evil, 'sec-fetch-site': 'same-site', ...FORM }), 403)
    assert.equal(await post({ ...evil, 'content-type': 'Text/Plain; application/json' }), 403)
    assert.equal(await post({ origin: 'null' }), 403)
    assert.equal(await post({ origin: APP, 'sec-fetch-site': 'cross-site', cookie: 'a=1' }), 303)
    assert.equal(
      await post({ origin: 'https://api.example', 'sec-fetch-site': 'same-origin' }),
      303,
    )
  },

  'a webhook takes effect once per event ID, and an unverified one takes no key': async (
    target,
  ) => {
    const { send, secret } = target
    for (const scheme of ['standard', 'stripe', 'github'] as const) {
      const id = target.id + scheme
      const body = `{ "id": "${id}",\n "text": "é" }`
      const deliver = async (sent: string, signed: object = {}, query = ''): Promise<number> => {
        const headers = signWebhook(scheme, { id, body: sent, secret, ...signed })
        return (await send(`/hooks/${scheme}${query}`, { method: 'POST', body: sent, headers }))
          .status
      }
      assert.equal(
        (await send(`/hooks/${scheme}`, json('POST', { id }, { 'idempotency-key': id }))).status,
        401,
      )
      assert.equal(await deliver(body, { secret: 'whsec_AnotherSecretOfSomebodyElse01234' }), 401)
      assert.equal(await deliver(body, { body: JSON.stringify(JSON.parse(body)) }), 401)
      for (const offsetMs of scheme === 'github' ? [] : [-400_000, 400_000])
        assert.equal(await deliver(body, { timestampMs: Date.now() + offsetMs }), 401)
      assert.equal(await deliver(`{"id":"${id}"}`, {}, '?text=forged'), 400)
      assert.equal(await countOf(target, id), 0)

      const statuses = await Promise.all(
        [body, body, `{"id":"${id}"}`].map((each) => deliver(each)),
      )

      assert.deepEqual([statuses, await countOf(target, id)], [[200, 200, 200], 1], scheme)
    }
  },

  'a custom verifier checks its own scheme': async (target) => {
    const { send, id, secret } = target
    const signature = createHmac('sha512', secret).update(JSON.stringify({ id })).digest('hex')
    const statuses = []

    for (const sent of [`${signature}0`, '', signature, signature])
      statuses.push(
        (await send('/hooks/acme', json('POST', { id }, { 'x-acme-signature': sent }))).status,
      )

    assert.deepEqual([statuses, await countOf(target, id)], [[401, 401, 200, 200], 1])
  },
}
