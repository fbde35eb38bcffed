/** `respondOnce` takes a standard `Request`, as the route handlers of Next.js, Remix and SvelteKit have it. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, test } from 'node:test'
import { connect, type RespondOnceOptions, type RouteResponse } from 'holdfast'
import { Pool, type PoolClient } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'

const db = new Pool({ connectionString: await freshPostgresUrl('core') })
const holdfast = connect({ pool: db })
await db.query('create table orders (caller text)')
await db.query('create table users (name text unique deferrable initially deferred)')
after(() => Promise.all([holdfast.close(), db.end()]))

const CONFLICT = 'do $$ begin raise serialization_failure; end $$'
const JSON_WITH_KEY = { 'idempotency-key': 'k', 'content-type': 'application/json' }

function post(body: RequestInit['body'] = '{}', init: RequestInit = {}): Request {
  const all = { method: 'POST', headers: JSON_WITH_KEY, body, duplex: 'half', ...init } as const
  return new Request('http://shop.test/orders', all)
}

type Handler = (request: Request, tx: PoolClient) => Promise<RouteResponse> | RouteResponse

/** Returns a route with its own keys. Each call of its handler inserts an order. */
function createRoute(handler: Handler = () => ({ status: 201 })) {
  const caller = randomUUID()
  return {
    respond: (request: Request, options: Partial<RespondOnceOptions<Pool>> = {}) =>
      holdfast.respondOnce(request, { db, caller, ...options }, async ({ tx }) => {
        await tx.query('insert into orders values ($1)', [caller])
        return handler(request, tx)
      }),
    countOrders: async () =>
      (await db.query('select from orders where caller = $1', [caller])).rowCount,
  }
}

test('a returned `Response` is stored and replayed, and another body is rejected', async () => {
  const { respond, countOrders } = createRoute(async (request) =>
    Response.json(await request.json(), { status: 201, headers: { location: '/orders/1' } }),
  )

  const first = await respond(post('{"a":"é","b":2}'))
  const second = await respond(post('{ "b": 2, "a": "é" }'))

  for (const response of [first, second]) {
    const { status, headers } = response
    assert.deepEqual([status, await response.text()], [201, '{"a":"é","b":2}'])
    assert.equal(headers.get('location'), '/orders/1')
    assert.equal(headers.get('content-type'), 'application/json')
  }
  assert.equal(second.headers.get('idempotency-replayed'), 'true')
  assert.equal((await respond(post('{"a":"e","b":2}'))).status, 422)
  assert.equal(await countOrders(), 1)
})

test('a body that the route has read is compared if it is passed, and otherwise is an error', async () => {
  const { respond, countOrders } = createRoute()
  const upload = async (content: string): Promise<number> => {
    const form = new FormData()
    form.set('file', new File([content], 'a.txt'))
    const request = post(form, { headers: { 'idempotency-key': 'form' } })
    return (await respond(request, { body: await request.formData() })).status
  }
  const request = post('{"a":1}')
  const body = await request.json()

  await assert.rejects(respond(request), { code: 'HF_CONFIG_INVALID', fix: /option `body`/ })
  assert.equal((await respond(request, { body })).status, 201)
  assert.equal((await respond(request, { key: 'event' })).status, 201)
  assert.equal((await respond(post('{"a":1}'))).headers.get('idempotency-replayed'), 'true')
  assert.deepEqual([await upload('a'), await upload('a'), await upload('b')], [201, 201, 422])
  assert.equal(await countOrders(), 3)
})

test('a handler that runs again after a conflict can read the body again', async () => {
  for (const headers of [JSON_WITH_KEY, {}]) {
    let calls = 0
    const { respond } = createRoute(async (request, tx) => {
      const body = await request.json()
      if ((calls += 1) === 1) await tx.query(CONFLICT)
      return { status: 201, body }
    })

    assert.deepEqual(await (await respond(post('[1]', { headers }))).json(), [1])
  }
})

test('the handler does not run for a body that is too large, or whose client has disconnected', async () => {
  const { respond, countOrders } = createRoute()
  for (const headers of [JSON_WITH_KEY, {}]) {
    const endless = new ReadableStream({ pull: (to) => to.enqueue(new Uint8Array(65_536)) })
    const client = new AbortController()
    const stalled = new ReadableStream({ start: (to) => to.enqueue(Buffer.from('[1')) })
    const aborted = respond(post(stalled, { headers, signal: client.signal }))
    assert.equal((await respond(post(endless, { headers }))).status, 413)
    client.abort()
    assert.equal((await aborted).status, 400)
  }
  assert.equal(await countOrders(), 0)
})

/** The first call of the handler runs `statement`. */
const signUp = (status: number, statement = '') => {
  let calls = 0
  return createRoute(async (_request, tx) => {
    if ((calls += 1) === 1) await tx.query(statement)
    const headers = new Headers({ 'x-middleware-set-cookie': 'secret=1' })
    for (const name of ['secret', 'locale']) headers.append('set-cookie', `${name}=${calls}`)
    return new Response(null, { status, headers })
  }).respond
}

const cookiesOf = async (respond: ReturnType<typeof signUp>): Promise<string[]> =>
  (await respond(post())).headers.getSetCookie()

test('only the response of the call that commits has its cookies, and none is stored', async () => {
  const committing = signUp(201)

  assert.deepEqual(await cookiesOf(committing), ['secret=1', 'locale=1'])
  assert.deepEqual(await cookiesOf(committing), [])
  assert.deepEqual(await cookiesOf(signUp(201, CONFLICT)), ['secret=2', 'locale=2'])
  for (const status of [409, 503]) assert.deepEqual(await cookiesOf(signUp(status)), [])
  await assert.rejects(cookiesOf(signUp(201, `insert into users values ('a'), ('a')`)))
  assert.equal((await db.query(`select from hf.inbox where response ~ 'secret'`)).rowCount, 0)
})

test('a returned redirect commits, and a thrown one is an error', async () => {
  const redirect = Response.redirect('http://shop.test/done', 303)
  const returning = createRoute(() => redirect)
  for (const { status, headers } of [
    await returning.respond(post()),
    await returning.respond(post()),
  ])
    assert.deepEqual([status, headers.get('location')], [303, 'http://shop.test/done'])
  assert.equal(await returning.countOrders(), 1)

  const ofNext = Object.assign(new Error('NEXT_REDIRECT'), { digest: 'NEXT_REDIRECT;push;/;307;' })
  for (const thrown of [ofNext, redirect, { status: 303, location: '/done' }]) {
    const { respond } = createRoute(() => Promise.reject(thrown))
    await assert.rejects(respond(post()), { code: 'HF_HANDLER_FAILED', fix: /Return it/ })
  }
  const refusal = new Response(null, { status: 404 })
  const { respond } = createRoute(() => Promise.reject(refusal))
  await assert.rejects(respond(post()), (error) => error === refusal)
})

test('a response that cannot be stored rolls back', async () => {
  const endless = new ReadableStream({ pull: (to) => to.enqueue(new Uint8Array(65_536)) })
  for (const body of [endless, Uint8Array.of(0xff)]) {
    const { respond, countOrders } = createRoute(() => new Response(body))
    await assert.rejects(respond(post()), { code: 'HF_HANDLER_FAILED' })
    assert.equal(await countOrders(), 0)
  }
})
