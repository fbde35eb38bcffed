/**
 * Tests that a wrapped `fetch` returns what `fetch` returns, retries when that is safe, and never
 * repeats a non-idempotent request. The underlying `fetch` is a scripted stub.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { type Fetch, type FetchPolicy, wrapFetch } from './wrap-fetch.ts'

const RATES_URL = 'http://rates.example/eur'

function scripted(
  world: ManualWorld,
  steps: readonly (() => Response | Promise<Response>)[],
  overrides: Partial<FetchPolicy> = {},
): { readonly send: Fetch; readonly requests: RequestInit[] } {
  const requests: RequestInit[] = []
  const server: Fetch = async (_, init = {}) => {
    requests.push(init)
    const step = steps[Math.min(requests.length, steps.length) - 1]
    return step?.() ?? assert.fail('the script has no steps')
  }
  return { send: wrapFetch('rates', { deadline: '1s', world, ...overrides }, server), requests }
}

const fails = (code: string) => (): never => {
  throw new TypeError('fetch failed', { cause: Object.assign(new Error(code), { code }) })
}
const responds =
  (status: number, headers: Record<string, string> = {}) =>
  () =>
    new Response(status === 204 ? null : `body of ${status}`, { status, headers })

const stream = (): ReadableStream => new ReadableStream()
async function* chunks(): AsyncGenerator<Uint8Array> {
  yield new Uint8Array(1)
}
const stalled = (): Response => new Response(stream())
const endless = (): Response =>
  new Response(new ReadableStream({ pull: (each) => each.enqueue(new Uint8Array(1_000)) }))

test('a GET is retried and returns the response from fetch', async () => {
  const world = new ManualWorld()
  const { send, requests } = scripted(world, [responds(503), responds(200, { 'x-rate': '7' })])

  const response = await world.run(send(RATES_URL))

  assert.deepEqual([response.status, response.headers.get('x-rate')], [200, '7'])
  assert.equal(await response.text(), 'body of 200')
  assert.equal(requests.length, 2)
})

test('the result is the same Response object that fetch returned, and its body is still readable', async () => {
  const original = Response.json({ rate: 7 })
  const world = new ManualWorld()

  const response = await world.run(scripted(world, [() => original]).send(RATES_URL))

  assert.equal(response, original)
  assert.deepEqual(await response.clone().json(), { rate: 7 })
  assert.deepEqual(await response.json(), { rate: 7 })
})

test('fetch-retries-only-repeatable-requests: a request is retried only if its method is idempotent or it has an idempotency key', async () => {
  const key = { 'Idempotency-Key': '"k1"' }
  const requests: readonly [RequestInit, attempts: number][] = [
    [{ method: 'GET' }, 2],
    [{ method: 'head' }, 2],
    [{ method: 'PUT', body: '{}' }, 2],
    [{ method: 'DELETE' }, 2],
    [{ method: 'POST', body: '{}' }, 1],
    [{ method: 'PATCH', body: '{}' }, 1],
    [{ method: 'POST', body: '{}', headers: key }, 2],
    [{ method: 'POST', body: stream(), headers: key }, 1],
    [{ method: 'PUT', body: stream() }, 1],
    [{ method: 'PUT', body: chunks() }, 1],
  ]
  for (const [init, attempts] of requests) {
    const world = new ManualWorld()
    const { send, requests: sent } = scripted(world, [fails('ECONNRESET')])
    await assert.rejects(world.run(send(RATES_URL, init)), (error) =>
      isHoldfastError(error, 'HF_CALL_FAILED'),
    )
    assert.equal(sent.length, attempts, JSON.stringify(init))
  }
})

test('fetch-reads-the-whole-body: a stalled body fails at the deadline, and an oversized body fails at the size limit', async () => {
  const world = new ManualWorld()
  const { send: long } = scripted(world, [endless], {
    maxResponseBytes: 10_000,
    retry: { maxAttempts: 1 },
  })
  await assert.rejects(world.run(long(RATES_URL)), /larger than the limit of 10000 bytes/)

  const { send: slow } = scripted(world, [stalled], { retry: { maxAttempts: 1 } })
  const startedMs = world.clock.monotonicMs()
  await assert.rejects(world.run(slow(RATES_URL)), (error) =>
    isHoldfastError(error, 'HF_CALL_TIMEOUT'),
  )
  assert.equal(world.clock.monotonicMs() - startedMs, 1_000)
})

test('last-response-is-returned: an error status is returned as a response, and Retry-After is respected', async () => {
  const world = new ManualWorld()
  const { send, requests } = scripted(world, [
    responds(404),
    responds(429, { 'retry-after': '60' }),
  ])

  const missing = await world.run(send(RATES_URL))
  const throttled = await world.run(send(RATES_URL))

  assert.deepEqual([missing.status, await missing.text()], [404, 'body of 404'])
  assert.deepEqual(
    [throttled.status, requests.length],
    [429, 2],
    'a delay of one minute exceeds the deadline',
  )
})

test('last-response-is-returned: if the first response to a write was lost, a later rejection is reported as unknown', async () => {
  const world = new ManualWorld()
  const write = { method: 'PUT', body: '{}', headers: { 'if-match': 'v1' } }
  const lost = scripted(world, [fails('ECONNRESET'), responds(412)])
  const truncated = scripted(world, [endless, responds(412)], { maxResponseBytes: 10_000 })
  const ambiguous = scripted(world, [responds(504), responds(412)])
  const notSent = scripted(world, [fails('ECONNREFUSED'), responds(412)])
  const read = scripted(world, [fails('ECONNRESET'), responds(404)])

  for (const { send } of [lost, truncated, ambiguous]) {
    await assert.rejects(
      world.run(send(RATES_URL, write)),
      (error) => isHoldfastError(error) && error.effect === 'unknown',
    )
  }
  assert.equal((await world.run(notSent.send(RATES_URL, write))).status, 412)
  assert.equal((await world.run(read.send(RATES_URL))).status, 404)
})

test('redirects-make-sending-uncertain: a refused connection counts as not sent only if no redirect could have been followed', async () => {
  for (const [redirect, effect] of [
    ['follow', 'unknown'],
    ['manual', 'none'],
  ] as const) {
    const world = new ManualWorld()
    const { send } = scripted(world, [fails('ECONNREFUSED')])
    const request = { method: 'POST', redirect, body: '{}' }
    await assert.rejects(world.run(send(RATES_URL, request)), (error) => {
      return isHoldfastError(error) && error.effect === effect
    })
  }
})

test('the circuit breaker rejects requests locally while most requests fail', async () => {
  const world = new ManualWorld()
  const { send, requests } = scripted(world, [responds(500)], {
    retry: { maxAttempts: 1 },
    breaker: { minCalls: 5 },
  })

  for (let count = 0; count < 5; count += 1) {
    assert.equal((await world.run(send(RATES_URL))).status, 500)
  }
  await assert.rejects(world.run(send(RATES_URL)), (error) =>
    isHoldfastError(error, 'HF_CIRCUIT_OPEN'),
  )
  assert.equal(requests.length, 5)
})

test('409 responses never open the circuit breaker', async () => {
  const world = new ManualWorld()
  const { send, requests } = scripted(world, [responds(409)], {
    retry: { maxAttempts: 1 },
    breaker: { minCalls: 5 },
  })
  const write = { method: 'PUT', body: '{}' }

  for (let count = 0; count < 10; count += 1) {
    assert.equal((await world.run(send(RATES_URL, write))).status, 409)
  }
  assert.equal(requests.length, 10)
})

test('a Request object is sent with its full body on each attempt, and its signal is respected', async () => {
  const world = new ManualWorld()
  const bodies: string[] = []
  const controller = new AbortController()
  const server: Fetch = async (input) => {
    assert.ok(input instanceof Request)
    bodies.push(await input.text())
    if (bodies.length === 1) return new Response('', { status: 503 })
    controller.abort(new Error('left'))
    return new Promise(() => {})
  }
  const send = wrapFetch('rates', { deadline: '1s', world }, server)
  const request = new Request(RATES_URL, { method: 'PUT', body: 'a', signal: controller.signal })

  await assert.rejects(world.run(send(request)), (error) =>
    isHoldfastError(error, 'HF_CONNECTION_LOST'),
  )
  assert.deepEqual(bodies, ['a', 'a'])
})

test('the error message includes the cause of a connection failure, not only "fetch failed"', async () => {
  const nameless = Object.assign(new AggregateError([]), { code: 'ETIMEDOUT' })
  const steps: readonly (readonly [() => never, RegExp])[] = [
    [fails('ECONNREFUSED'), /fetch failed: ECONNREFUSED$/],
    [() => assert.fail(new TypeError('fetch failed', { cause: nameless })), /failed: ETIMEDOUT$/],
  ]
  for (const [step, pattern] of steps) {
    const world = new ManualWorld()
    await assert.rejects(world.run(scripted(world, [step]).send(RATES_URL)), { message: pattern })
  }
})

/** Validates its arguments as strictly as the real `fetch`. */
const strict: Fetch = async (input, init) => new Response(new Request(input, init).url)

test('invalid-requests-fail-as-usual: an invalid request fails as it does without the wrapper, and never opens the circuit breaker', async () => {
  const world = new ManualWorld()
  const used = new Request(RATES_URL, { method: 'PUT', body: 'x' })
  await used.text()
  const send = wrapFetch('rates', { deadline: '1s', world }, strict)
  const invalidRequests: Parameters<Fetch>[] = [
    ['/eur'],
    [RATES_URL, { method: 'GET', body: 'x' }],
    [used],
  ]

  for (let n = 0; n < 30; n += 1)
    await assert.rejects(world.run(send(...(invalidRequests[n % 3] ?? ['/']))), TypeError)

  const response = await world.run(send(RATES_URL))
  assert.equal(await response.text(), RATES_URL)
})

test('invalid-requests-fail-as-usual: a lost connection is retried even if only the wrapped function can resolve the URL', async () => {
  const world = new ManualWorld()
  const { send, requests } = scripted(world, [fails('ECONNRESET'), responds(200)])

  const response = await world.run(send('/eur'))

  assert.deepEqual([response.status, requests.length], [200, 2])
})
