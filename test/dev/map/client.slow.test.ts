/**
 * Tests that a generated client is correctly typed and reports accurate outcomes. The client is
 * compiled with a program that uses it, and runs against an in-process service or scripted
 * responses.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { command, contract, type Contract, query } from '../../../src/calls/model/contract.ts'
import { orders } from '../../../examples/market/orders/contract.ts'
import { findCompileErrors } from '../../support/compile.ts'
import { payments } from '../../support/payments.ts'
import { paymentsShop } from '../../support/payments-shop.ts'

interface Outcome {
  readonly kind: string
  readonly value?: unknown
  readonly refusal?: unknown
  readonly idempotencyKey?: string
  readonly failure?: { readonly detail: string; readonly code?: string; readonly status?: number }
}
type Calls = Readonly<Record<string, (input: object, options?: object) => Promise<Outcome>>>
type Fetch = (url: string, init: RequestInit) => Promise<Response>

/** Generates the client for a contract and imports it as an application would. */
async function clientFor(source: Contract, options: object): Promise<Calls> {
  const folder = join('.holdfast', 'client')
  const { name } = source['~contract']
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `${name}.ts`)
  writeFileSync(file, generateClient(source))
  const loaded: Readonly<Record<string, (options: object) => Calls>> = await import(
    pathToFileURL(file).href
  )
  const make = loaded[`${name}Client`]
  assert.ok(make !== undefined)
  return make({ origin: 'http://shop', ...options })
}

/**
 * Returns a `fetch` that records requests and returns the responses in order. An `Error` simulates
 * a network failure.
 */
function scripted(
  t: TestContext,
  ...responses: readonly (Response | Error)[]
): { readonly fetch: Fetch; readonly sent: Request[] } {
  t.mock.method(Math, 'random', () => 0)
  const sent: Request[] = []
  const fetch: Fetch = async (url, init) => {
    const response = responses[sent.length]
    sent.push(new Request(url, init))
    if (response instanceof Response) return response
    throw response ?? new Error('no scripted response is left')
  }
  return { fetch, sent }
}

const basket = { sku: 'apple', quantity: 2 }
const placed = { orderId: '1', status: 'pending' }
const busy = (headers = {}): Response =>
  Response.json({ code: 'HF_OVERLOADED', effect: 'none' }, { status: 503, headers })

test('the client compiles, and its types are those of the contract', () => {
  const program = `
    import { ordersClient } from './orders.ts'
    const client = ordersClient({ origin: 'http://shop' })
    const ended = await client.place({ sku: 'apple', quantity: 2 }, { idempotencyKey: 'k', deadlineMs: 100 })
    switch (ended.kind) {
      case 'ok': { const id: string = ended.value.orderId; const s: 'pending' = ended.value.status; void id; void s; break }
      case 'refused': { const code: 'unknownSku' = ended.refusal.code; void code; break }
      case 'failed': case 'unknown': void ended.failure.detail
    }
    const read = await client.get({ orderId: '1' })
    if (read.kind === 'ok') { const r: 'soldOut' | 'declined' | 'expired' | 'canceled' | null = read.value.reason; void r }
    // @ts-expect-error a quantity is a number
    await client.place({ sku: 'apple', quantity: 'two' })
    // @ts-expect-error a query has no key
    await client.get({ orderId: '1' }, { idempotencyKey: 'k' })
    // @ts-expect-error an event cannot be called
    client.placed`

  const found = findCompileErrors('client', {
    'orders.ts': generateClient(orders),
    'program.ts': program,
  })

  assert.deepEqual(found, [])
})

test('a route that contains a comment terminator or a quote is escaped', () => {
  const odd = contract('odd', {
    part: query({ input: z.object({}), output: z.object({}), http: { route: "GET /*/it's" } }),
  })

  assert.deepEqual(findCompileErrors('client-odd', { 'odd.ts': generateClient(odd) }), [])
})

test('a real service gives ok, refused and failed outcomes, and a query sends its input in the path', async () => {
  const shop = await paymentsShop()
  const client = await clientFor(payments, {
    fetch: async (url: string, init: RequestInit) => {
      const { method, headers, body } = new Request(url, init)
      const { status, text, ...response } = await shop.send({
        method,
        path: new URL(url).pathname,
        headers: Object.fromEntries(headers),
        body: body === null ? undefined : await new Response(body).text(),
      })
      return new Response(text, { status, headers: response.headers })
    },
  })

  const done = await client['authorize']?.({ orderId: 'o 1', cents: 500 })
  const again = await client['authorize']?.({ orderId: 'o 1', cents: 500 })
  const refused = await client['authorize']?.({ orderId: 'o2', cents: 200_000 })
  const failed = await client['authorize']?.({ orderId: 'o3', cents: 'many' })
  const read = await client['balance']?.({ account: 'o 1' })

  assert.deepEqual(done, { kind: 'ok', value: { authId: 'a1' } })
  assert.deepEqual(again, done)
  assert.deepEqual(refused?.refusal, { code: 'declined', data: { reason: 'over the limit' } })
  for (const each of [refused, failed?.failure])
    assert.match(String(Reflect.get(Object(each), 'traceId')), /^[\da-f]{32}$/)
  assert.deepEqual([failed?.kind, failed?.failure?.code], ['failed', 'HF_INPUT_INVALID'])
  assert.deepEqual(read, { kind: 'ok', value: { cents: 500 } })
  assert.equal(
    client['pay'],
    undefined,
    'only-routed-operations-are-generated: an operation without a route is not public',
  )
})

test('client-attempts-share-one-key: a lost response is retried with the same idempotency key', async (t) => {
  const { fetch, sent } = scripted(t, new Error('reset'), Response.json(placed, { status: 202 }))
  const client = await clientFor(orders, { fetch })

  const outcome = await client['place']?.(basket)

  assert.deepEqual(outcome, { kind: 'ok', value: placed })
  const keys = sent.map(({ headers }) => headers.get('idempotency-key'))
  assert.equal(keys.length, 2)
  assert.equal(new Set(keys).size, 1)
  assert.ok(Number(sent[0]?.headers.get('holdfast-deadline-ms')) <= 3_000)
})

test('possible-effect-is-never-failed: after an attempt with an unknown effect, a rejected retry leaves the outcome unknown', async (t) => {
  const lost = scripted(t, new Error('reset'), busy(), busy())
  const overloaded = scripted(t, busy(), busy(), busy())

  const unknown = await (await clientFor(orders, lost))['place']?.(basket, { idempotencyKey: 'k' })
  const failed = await (
    await clientFor(orders, overloaded)
  )['place']?.(basket, { idempotencyKey: 'k' })

  assert.deepEqual([unknown?.kind, unknown?.idempotencyKey, lost.sent.length], ['unknown', 'k', 3])
  assert.deepEqual([failed?.kind, failed?.failure?.code], ['failed', 'HF_OVERLOADED'])
})

test('possible-effect-is-never-failed: a status that a proxy may have generated gives an unknown outcome', async (t) => {
  const ping = command({ input: z.object({}), http: { route: 'POST /ping' } })
  const outcomeForStatus = async (
    status: number,
    body: object = {},
  ): Promise<string | undefined> => {
    const { fetch } = scripted(t, Response.json(body, { status }))
    return (await (await clientFor(contract('once', { ping }), { fetch }))['ping']?.({}))?.kind
  }

  const [broken, running] = [await outcomeForStatus(503), await outcomeForStatus(409)]
  const [limited, notFound] = [await outcomeForStatus(429), await outcomeForStatus(404)]
  const overloaded = await outcomeForStatus(503, { effect: 'none' })

  assert.deepEqual([broken, running], ['unknown', 'unknown'])
  assert.deepEqual([limited, notFound, overloaded], ['failed', 'failed', 'failed'])
})

test('each field of the input is sent once: in the path, in the query or in the body', async (t) => {
  const { fetch, sent } = scripted(t, ...[1, 2, 3].map(() => Response.json({})))
  const input = z.object({ shop: z.string(), page: z.string() })
  const search = contract('search', {
    read: query({ input, output: z.object({}), http: { route: 'GET /shops/:shop' } }),
    write: command({ input, http: { route: 'POST /shops/:shop' } }),
  })
  const client = await clientFor(search, { fetch })

  await client['read']?.({ shop: 'a b', page: '2' })
  await client['write']?.({ shop: 'a b', page: '2' })

  assert.equal(sent[0]?.url, 'http://shop/shops/a%20b?page=2')
  assert.equal(sent[1]?.url, 'http://shop/shops/a%20b')
  assert.deepEqual(await sent[1]?.json(), { page: '2' })
})

test('client-attempts-are-bounded: a command without an idempotency key is never retried', async (t) => {
  const { fetch, sent } = scripted(t)
  const ping = command({ input: z.object({}), http: { route: 'POST /ping' } })
  const client = await clientFor(contract('once', { ping }), { fetch })

  const outcome = await client['ping']?.({})

  assert.deepEqual([outcome?.kind, sent.length], ['unknown', 1])
})

const BOUNDED = { timeout: 10_000 }

test(
  'client-attempts-are-bounded: the client does not retry if the server forbids it or Retry-After exceeds the deadline',
  BOUNDED,
  async (t) => {
    // With mocked timers, any backoff would hang the test.
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const never = scripted(t, busy({ 'holdfast-retry': 'never' }))
    const late = scripted(t, busy({ 'retry-after': '60' }))

    await (await clientFor(orders, never))['place']?.(basket)
    await (await clientFor(orders, late))['place']?.(basket)

    assert.deepEqual([never.sent.length, late.sent.length], [1, 1])
  },
)

test('client-call-meets-deadline: a request without a response is aborted at the deadline', async (t) => {
  let nowMs = 0
  t.mock.method(Math, 'random', () => 0)
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const advance = (ms: number): void => {
    nowMs += ms
    t.mock.timers.tick(ms)
  }
  const client = await clientFor(orders, {
    maxAttempts: 1,
    fetch: unresponsiveFetch(() => advance(20)),
  })

  const outcome = await client['get']?.({ orderId: '1' }, { deadlineMs: 20 })

  assert.deepEqual(
    [outcome?.kind, outcome?.failure?.detail],
    ['unknown', 'no response before the deadline'],
  )
  assert.equal(nowMs, 20)
})

/** Returns a `fetch` that advances the clock and never responds. */
function unresponsiveFetch(advance: () => void): Fetch {
  return (_url, { signal }) => {
    queueMicrotask(advance)
    return new Promise((_, reject) =>
      signal?.addEventListener('abort', () => reject(new Error('left'))),
    )
  }
}

const at = (position: string): Response =>
  Response.json(placed, { headers: { 'holdfast-position': position } })

test('the client sends the latest position, and lets a response replace the one it sent', async (t) => {
  const reports = ['orders=7.1.f', 'stock=latest', 'orders=7.1.a,stock=8.1.1', 'orders=7.1.20']
  const { fetch, sent } = scripted(t, ...[...reports, 'orders=7.1.b', ''].map(at))
  const options = { fetch, origin: 'http://positions' }
  const place = async (): Promise<unknown> => (await clientFor(orders, options))['place']?.(basket)
  const client = await clientFor(orders, options)

  await place()
  await place()
  await place()
  await Promise.all([client['place']?.(basket), client['place']?.(basket)])
  await place()

  assert.deepEqual(
    [0, 2, 3, 5].map((index) => sent[index]?.headers.get('holdfast-position')),
    [null, 'orders=7.1.f,stock=latest', 'orders=7.1.a,stock=8.1.1', 'stock=8.1.1,orders=7.1.20'],
  )
})
