/**
 * Tests that every response maps to one of the four outcomes and that an invalid response never
 * becomes a value.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireHandler } from '../../core/base/world/network.ts'
import { pay } from '../../../test/support/payments.ts'
import { charge, json, problem, startScripted } from '../../../test/support/scripted-server.ts'

const authorized = json(200, { authId: 'a1' })

// A request that may have had an effect is sent at most twice, because a third attempt is unlikely
// to succeed.
for (const [name, step, code, kind, sent] of [
  ['a 503 without problem details', json(503, {}), 'HF_CALL_FAILED', 'unknown', 2],
  [
    'a 503 with Retry-After',
    json(503, {}, { 'retry-after': '0' }),
    'HF_CALL_REJECTED',
    'failed',
    3,
  ],
  // The backoff is random. With this world's seed, one wait fits within the deadline.
  ['a 429 without problem details', json(429, {}), 'HF_CALL_REJECTED', 'failed', 2],
  ['a 500 without problem details', json(500, {}), 'HF_CALL_FAILED', 'unknown', 2],
  [
    'a problem document without an effect',
    problem(503, { code: 'HF_DRAINING' }),
    'HF_DRAINING',
    'unknown',
    2,
  ],
] as const) {
  test(`${name} has the outcome ${kind} after ${sent} attempts of an idempotent command`, async () => {
    const { world, call } = await startScripted(step)

    const outcome = await world.run(call.outcome(pay.authorize, charge))

    assert.equal(outcome.kind, kind)
    assert.equal('error' in outcome && outcome.error.code, code)
    assert.equal(world.network.sent.length, sent)
  })
}

test('a query that receives a 503 without problem details fails after all of its attempts', async () => {
  const { world, call } = await startScripted(json(503, {}))

  const outcome = await world.run(call.outcome(pay.balance, { account: 'a' }))

  assert.equal(outcome.kind, 'failed')
  assert.equal(world.network.sent.length, 3)
})

test('a 200 with an invalid body is a failed attempt and is retried', async () => {
  const { world, call } = await startScripted(json(200, { authId: 7 }), authorized)

  assert.deepEqual(await world.run(call(pay.authorize, charge)), { authId: 'a1' })
  assert.equal(world.network.sent.length, 2)
})

const html: WireHandler = async () => ({
  status: 200,
  headers: { 'content-type': 'text/html' },
  body: new TextEncoder().encode('<h1>welcome</h1>'),
})
const truncated: WireHandler = async () => ({
  status: 200,
  headers: { 'content-type': 'application/json' },
  body: new TextEncoder().encode('{"authId":"a'),
})
for (const [name, step] of [
  ['HTML', html],
  ['truncated JSON', truncated],
  ['a value of the wrong type', json(200, { authId: null })],
  ['JSON nested 1,000 levels deep', json(200, nested(1_000))],
  [
    'an object with an own __proto__ property',
    json(200, JSON.parse('{"authId":"a","__proto__":{}}')),
  ],
  ['empty', async () => ({ status: 200, headers: {}, body: new Uint8Array() })],
  ['a redirect', json(302, {})],
  ['an undeclared business error', problem(422, { refusal: 'constructor', data: {} })],
  [
    'a business error with invalid data',
    problem(422, { refusal: 'declined', data: { reason: 1 } }),
  ],
] as const) {
  test(`a response that is ${name} fails with HF_RESPONSE_INVALID and the outcome unknown`, async () => {
    const { world, call } = await startScripted(step)

    const outcome = await world.run(call.outcome(pay.authorize, charge))

    assert.equal(outcome.kind === 'unknown' && outcome.error.code, 'HF_RESPONSE_INVALID')
  })
}

function nested(depth: number): unknown {
  let value: unknown = 1
  for (let level = 0; level < depth; level += 1) value = [value]
  return value
}
