/**
 * Tests that the retry hints of other systems are parsed, clamped and followed. The tests use real
 * header formats, random headers, and calls to a scripted external service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { pay } from '../../../test/support/payments.ts'
import { charge, json, startScripted } from '../../../test/support/scripted-server.ts'
import { classifyResponse } from './retry-hints.ts'
import { RETRY_AFTER_MS_MAX } from './headers.ts'

const date = 'Wed, 21 Oct 2015 07:28:00 GMT'
const inHalfAMinute = '1445412510'

for (const [name, status, headers, hint] of [
  ['an Envoy rate limit', 429, { 'x-envoy-ratelimited': 'true' }, ['throttled', 'never']],
  ['an Envoy overload', 503, { 'x-envoy-overloaded': 'true' }, ['busy', 'later']],
  ['an Envoy connection failure', 503, { server: 'istio-envoy' }, ['unknown', undefined]],
  ['a 503 from an unrecognized gateway', 503, { server: 'gateway' }, ['unavailable', undefined]],
  ['a 503 through Varnish', 503, { via: '1.1 varnish' }, ['unknown', undefined]],
  ['a 503 through Heroku', 503, { via: '2.0 heroku-router' }, ['unknown', undefined]],
  [
    'a deliberate 503 through Varnish',
    503,
    { via: '1.1 varnish', 'retry-after': '1' },
    ['busy', undefined, 1_000],
  ],
  [
    'an upstream 503 that Envoy forwarded',
    503,
    { server: 'envoy', 'x-envoy-upstream-service-time': '3' },
    ['unavailable', undefined],
  ],
  [
    'a gRPC pushback with a delay',
    503,
    { 'grpc-retry-pushback-ms': '40' },
    ['busy', undefined, 40],
  ],
  ['a negative gRPC pushback', 503, { 'grpc-retry-pushback-ms': '-1' }, ['busy', 'never']],
  ['an invalid gRPC pushback', 503, { 'grpc-retry-pushback-ms': 'soon' }, ['busy', 'never']],
  [
    'a Finagle nack',
    503,
    { 'finagle-http-nack': 'true', 'retry-after': '0' },
    ['busy', 'elsewhere', 0],
  ],
  [
    'a non-retryable Finagle nack',
    503,
    { 'finagle-http-nonretryable-nack': 'true' },
    ['busy', 'never'],
  ],
  [
    'a rate limit in the format of draft 12',
    429,
    { ratelimit: '"hour";a=5;w=3600, "second";a=0;w=2' },
    ['throttled', undefined, 2_000],
  ],
  [
    'a rate limit in the format of draft 11',
    429,
    { ratelimit: '"x";r=0;t=7' },
    ['throttled', undefined, 7_000],
  ],
  [
    'a rate limit reset in seconds',
    429,
    { 'x-ratelimit-reset': '9' },
    ['throttled', undefined, 9_000],
  ],
  [
    'a rate limit reset as a timestamp',
    429,
    { 'x-ratelimit-reset': inHalfAMinute, date },
    ['throttled', undefined, 30_000],
  ],
  [
    'a rate limit together with `Retry-After`',
    429,
    { ratelimit: '"x";a=0;w=60', 'retry-after': '1' },
    ['throttled', undefined, 1_000],
  ],
  ['a rate limit header on a 503', 503, { ratelimit: '"x";a=0;w=60' }, ['unavailable', undefined]],
  [
    'a Holdfast hint together with an Envoy hint',
    503,
    { 'holdfast-retry': 'elsewhere', 'x-envoy-ratelimited': 'true' },
    ['busy', 'elsewhere'],
  ],
] as const) {
  test(`${name} is classified correctly`, () => {
    const [kind, retryHint, retryAfterMs] = hint

    assert.deepEqual(classifyResponse(status, headers), { kind, retryHint, retryAfterMs })
  })
}

test('own-retry-hint-takes-precedence: no header value produces a delay that is negative or longer than a day', async () => {
  const number = fc.bigInt({ min: -(10n ** 20n), max: 10n ** 20n }).map(String)
  const text = fc.oneof(
    number,
    fc.string({ maxLength: 40 }),
    fc.constant('"x";a=0;w=999999999999999'),
  )
  const names = ['retry-after', 'grpc-retry-pushback-ms', 'ratelimit', 'x-ratelimit-reset', 'date']
  const headers = fc.record(Object.fromEntries(names.map((name) => [name, text])), {
    requiredKeys: [],
  })
  await fc.assert(
    fc.property(fc.constantFrom(429, 500, 503), headers, (status, generated) => {
      const { retryAfterMs = 0 } = classifyResponse(status, generated)

      assert.ok(retryAfterMs >= 0 && retryAfterMs <= RETRY_AFTER_MS_MAX, `${retryAfterMs}`)
    }),
    { numRuns: 2_000 },
  )
})

for (const [name, headers, sent] of [
  ['forbids retries is called once', { 'finagle-http-nonretryable-nack': 'true' }, 1],
  [
    'requests a delay beyond the deadline is called once',
    { 'grpc-retry-pushback-ms': '9999999' },
    1,
  ],
  [
    'requests a short delay is called until all attempts are used',
    { 'grpc-retry-pushback-ms': '1' },
    3,
  ],
] as const) {
  test(`an external service that responds with 503 and ${name}`, async () => {
    const { world, call } = await startScripted(json(503, {}, headers))

    const outcome = await world.run(call.outcome(pay.authorize, charge))

    assert.equal(outcome.kind, 'failed')
    assert.equal(world.network.sent.length, sent)
  })
}

test('bare-503-proves-nothing: the outcome is unknown after an Envoy 503 for a broken connection', async () => {
  const { world, call } = await startScripted(json(503, {}, { server: 'envoy' }))

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.equal(outcome.kind, 'unknown')
  assert.equal(world.network.sent.length, 2, 'the idempotency key allows a second attempt')
})
