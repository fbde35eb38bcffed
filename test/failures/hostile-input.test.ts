/**
 * X4: malformed, huge, deeply nested or replayed input.
 *
 * Input that violates the contract should be rejected with a problem document, without a write, a
 * crash or a stack trace in the response. The tests send known attacks and hundreds of random
 * requests to the real handler with real SQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { RequestOptions } from '../support/test-server.ts'
import { paymentsShop } from '../support/payments-shop.ts'
import { sendUntilAdmitted } from './support/send-until-admitted.ts'
import { handleNaively, type ChargeRow } from './support/naive-handler.ts'

const VALID_BODY = '{"orderId":"o1","cents":500}'

/** Request bodies from known attacks. */
const attacks: readonly (string | Uint8Array)[] = [
  '',
  '{',
  'null',
  '[]',
  '"orderId"',
  '{"orderId":"o1"}',
  '{"orderId":["o1"],"cents":1}',
  '{"orderId":"o1","cents":"1; drop table charge"}',
  '{"orderId":"o1","cents":1e400}',
  '{"orderId":"o1","cents":0.5}',
  '{"orderId":"o1","cents":1,"cents":-1e999}',
  '{"__proto__":{"orderId":"o1","cents":1}}',
  `${'['.repeat(100_000)}${']'.repeat(100_000)}`,
  `{"orderId":"${'x'.repeat(2_000_000)}","cents":1}`,
  '{"orderId":"\\u0000","cents":1}',
  new Uint8Array([0x7b, 0xff, 0xfe, 0x7d]),
]

function authorizeRequest(body: string | Uint8Array): RequestOptions {
  return { path: '/payments/authorize', body }
}

test('a handler that trusts its input writes invalid rows and leaks stack traces', async () => {
  const written: ChargeRow[] = []
  const responses = await Promise.all(attacks.map((body) => handleNaively(written, body)))

  assert.ok(written.length > attacks.length / 2)
  assert.ok(responses.some((text) => text.includes('    at JSON.parse')))
})

test('each attack is rejected with an error code, writes nothing and leaks no stack trace', async () => {
  const shop = await paymentsShop()

  for (const body of attacks) {
    const { status, headers, text, json } = await sendUntilAdmitted(shop, authorizeRequest(body))
    const preview = JSON.stringify(body).slice(0, 60)
    assert.ok(status === 400 || status === 413, `${status} for ${preview}`)
    assert.equal(headers['content-type'], 'application/problem+json')
    assert.match(
      String(json['code']),
      /^HF_(INPUT_INVALID|REQUEST_MALFORMED|BODY_TOO_LARGE|IDEMPOTENCY_KEY_)/,
    )
    assert.equal(json['effect'], 'none')
    assert.doesNotMatch(text, /^\s+at /m)
  }
  assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
  assert.equal(
    (await sendUntilAdmitted(shop, authorizeRequest(VALID_BODY))).status,
    201,
    'a valid request still succeeds',
  )
})

test('each of 300 random requests gets an expected status', async () => {
  const shop = await paymentsShop()
  const value = fc.oneof(fc.json(), fc.string({ unit: 'binary' }), fc.constant(VALID_BODY))
  const path = fc.oneof(fc.webPath(), fc.constant('/payments/authorize'))
  const key = fc.string({ maxLength: 300 })
  const request = fc.record({
    method: fc.constantFrom('GET', 'POST', 'PUT', 'x'),
    path,
    value,
    key,
  })

  for (const { method, path: to, value: body, key: id } of await fc.sample(request, {
    numRuns: 300,
    seed: 1,
  })) {
    const headers = { 'idempotency-key': id }
    const { status, text } = await sendUntilAdmitted(shop, { method, path: to, body, headers })
    assert.ok([200, 201, 400, 404, 405, 413].includes(status), `${status} for ${method} ${to}`)
    assert.doesNotMatch(text, /^\s+at /m)
  }
  const charged = await shop.queryNumber('select count(*) from charge')
  assert.ok(charged <= 1, 'the valid request is charged at most once, however often it is replayed')
})
