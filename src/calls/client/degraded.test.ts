/**
 * Tests that a response built from a degraded response is marked as degraded, through the whole
 * call chain (degradation-propagates).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pglite } from '../../../test/support/databases.ts'
import { audit, pay } from '../../../test/support/payments.ts'
import { type Degradation, staleDegradation, worseDegradation } from '../protocol/degraded.ts'
import { payRequest, paymentsShop } from '../../../test/support/payments-shop.ts'
import { json, startScripted } from '../../../test/support/scripted-server.ts'

test('an outcome is marked as degraded only if the response was', async () => {
  for (const [headers, degraded] of [
    [{ 'holdfast-degraded': 'fallback' }, 'fallback'],
    [{ 'holdfast-degraded': 'stale;age=12' }, 'stale;age=12'],
    [{ 'holdfast-degraded': 'false' }, undefined],
    // An HTTP cache in front of an external service marks responses that it could not refresh.
    [{ warning: '110 - "Response is Stale"', age: '7' }, 'stale;age=7'],
    [{ warning: '299 - "deprecated"', age: '7' }, undefined],
    [{}, undefined],
  ] as const) {
    const { world, call, telemetry } = await startScripted(json(200, { cents: 5 }, headers))
    const outcome = await world.run(call.outcome(pay.balance, { account: 'a' }))
    const isDegraded = degraded !== undefined
    assert.deepEqual(outcome, { kind: 'ok', value: { cents: 5 }, degraded: isDegraded })
    assert.deepEqual(
      telemetry.map((each) => each.type === 'call.completed' && each.degraded),
      [degraded],
    )
  }
})

test('a response built from a degraded response is marked as degraded, but its replay is not', async () => {
  const shop = await paymentsShop(pglite, {
    beforePay: async (call) => call(audit.check, { orderId: 'o1' }),
  })
  await shop.network.listen(
    { host: 'audits', port: 1 },
    json(200, { ok: true }, { 'holdfast-degraded': 'stale;age=12' }),
  )

  const first = await shop.send(payRequest('k1'))
  const replay = await shop.send(payRequest('k1'))

  assert.deepEqual(
    [first.status, first.headers['holdfast-degraded']],
    [200, 'stale;age=12'],
    first.text,
  )
  assert.deepEqual([replay.text, replay.headers['holdfast-degraded']], [first.text, undefined])
})

const worstOf = (...all: readonly Degradation[]): Degradation | undefined =>
  all.reduce<Degradation | undefined>(worseDegradation, undefined)

test('worst-degradation-is-reported: the worst of several degradations is reported', () => {
  assert.equal(
    worstOf(staleDegradation(7_000), staleDegradation(12_001), staleDegradation(900)),
    'stale;age=13',
  )
  assert.equal(worstOf(staleDegradation(7_000), 'fallback', staleDegradation(900_000)), 'fallback')
})
