/**
 * Goal: what others say about another attempt is understood, bounded and obeyed. Method: their headers as
 * they write them, headers made up by chance, and calls to a stranger who answers by a script.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { pay } from '../../../../../test/support/payments.ts'
import { charge, json, scripted } from '../../../../../test/support/scripted.ts'
import { readHint } from './retry-hints.ts'
import { RETRY_AFTER_MS_MAX } from './headers.ts'

const date = 'Wed, 21 Oct 2015 07:28:00 GMT'
const inHalfAMinute = '1445412510'

for (const [name, status, headers, hint] of [
  ['Envoy that limits', 429, { 'x-envoy-ratelimited': 'true' }, ['throttled', 'never']],
  ['Envoy that has too much', 503, { 'x-envoy-overloaded': 'true' }, ['busy', 'later']],
  ['Envoy whose connection broke', 503, { server: 'istio-envoy' }, ['unknown', undefined]],
  [
    'Envoy that was answered',
    503,
    { server: 'envoy', 'x-envoy-upstream-service-time': '3' },
    ['busy', undefined],
  ],
  ['gRPC that names a time', 503, { 'grpc-retry-pushback-ms': '40' }, ['busy', undefined, 40]],
  ['gRPC that wants no retry', 503, { 'grpc-retry-pushback-ms': '-1' }, ['busy', 'never']],
  ['gRPC that says nonsense', 503, { 'grpc-retry-pushback-ms': 'soon' }, ['busy', 'never']],
  [
    'Finagle that did nothing',
    503,
    { 'finagle-http-nack': 'true', 'retry-after': '0' },
    ['busy', 'elsewhere', 0],
  ],
  [
    'Finagle that wants no retry',
    503,
    { 'finagle-http-nonretryable-nack': 'true' },
    ['busy', 'never'],
  ],
  [
    'a quota by draft 12',
    429,
    { ratelimit: '"hour";a=5;w=3600, "second";a=0;w=2' },
    ['throttled', undefined, 2_000],
  ],
  ['a quota by draft 11', 429, { ratelimit: '"x";r=0;t=7' }, ['throttled', undefined, 7_000]],
  ['a quota in seconds', 429, { 'x-ratelimit-reset': '9' }, ['throttled', undefined, 9_000]],
  [
    'a quota until a moment',
    429,
    { 'x-ratelimit-reset': inHalfAMinute, date },
    ['throttled', undefined, 30_000],
  ],
  [
    'a quota and `Retry-After`',
    429,
    { ratelimit: '"x";a=0;w=60', 'retry-after': '1' },
    ['throttled', undefined, 1_000],
  ],
  ['a quota that is not the reason', 503, { ratelimit: '"x";a=0;w=60' }, ['busy', undefined]],
  [
    'our own word beside a foreign one',
    503,
    { 'holdfast-retry': 'elsewhere', 'x-envoy-ratelimited': 'true' },
    ['busy', 'elsewhere'],
  ],
] as const) {
  test(`${name} is understood`, () => {
    const [means, advice, retryAfterMs] = hint

    assert.deepEqual(readHint(status, headers), { means, advice, retryAfterMs })
  })
}

test('I1: whatever a stranger writes, no time is negative or longer than a day', () => {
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
  fc.assert(
    fc.property(fc.constantFrom(429, 500, 503), headers, (status, written) => {
      const { retryAfterMs = 0 } = readHint(status, written)

      assert.ok(retryAfterMs >= 0 && retryAfterMs <= RETRY_AFTER_MS_MAX, `${retryAfterMs}`)
    }),
    { numRuns: 2_000 },
  )
})

for (const [name, headers, sent] of [
  ['wants no retry is asked once', { 'finagle-http-nonretryable-nack': 'true' }, 1],
  ['names a time that is too long is asked once', { 'grpc-retry-pushback-ms': '9999999' }, 1],
  ['names a short time is asked until all attempts are used', { 'grpc-retry-pushback-ms': '1' }, 3],
] as const) {
  test(`a stranger who answers 503 and ${name}`, async () => {
    const { world, call } = await scripted(json(503, {}, headers))

    const outcome = await world.run(call.outcome(pay.authorize, charge))

    assert.equal(outcome.kind, 'unsent')
    assert.equal(world.network.sent.length, sent)
  })
}

test('I2: after a 503 of Envoy whose connection broke the callee may have acted', async () => {
  const { world, call } = await scripted(json(503, {}, { server: 'envoy' }))

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.equal(outcome.kind, 'unknown')
  assert.equal(world.network.sent.length, 2, 'under its key it may be asked twice')
})
