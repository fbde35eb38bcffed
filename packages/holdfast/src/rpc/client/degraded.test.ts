/**
 * Q4: an answer that was made from a degraded answer says how, all the way up.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pglite } from '../../../../../test/support/databases.ts'
import { audit, pay } from '../../../../../test/support/payments.ts'
import { type Degradation, staleFor, worse } from '../protocol/degraded.ts'
import { paid, paymentsShop } from '../../../../../test/support/payments-shop.ts'
import { json, scripted } from '../../../../../test/support/scripted.ts'

test('a caller is told that the answer of its callee was degraded, and a plain one is not', async () => {
  for (const [headers, degraded] of [
    [{ 'holdfast-degraded': 'fallback' }, 'fallback'],
    [{ 'holdfast-degraded': 'stale;age=12' }, 'stale;age=12'],
    [{ 'holdfast-degraded': 'false' }, undefined],
    // A cache that stands before a stranger marks what it could not refresh.
    [{ warning: '110 - "Response is Stale"', age: '7' }, 'stale;age=7'],
    [{ warning: '299 - "deprecated"', age: '7' }, undefined],
    [{}, undefined],
  ] as const) {
    const { world, call, facts } = await scripted(json(200, { cents: 5 }, headers))
    const outcome = await world.run(call.outcome(pay.balance, { account: 'a' }))
    const isDegraded = degraded !== undefined
    assert.deepEqual(outcome, { kind: 'done', value: { cents: 5 }, degraded: isDegraded })
    assert.deepEqual(
      facts.map((each) => each.fact === 'called' && each.degraded),
      [degraded],
    )
  }
})

test('what a handler made of a degraded answer is marked once, and its replay is the stored one', async () => {
  const shop = await paymentsShop(pglite, {
    beforePay: async (call) => call(audit.check, { orderId: 'o1' }),
  })
  await shop.network.listen(
    { host: 'audits', port: 1 },
    json(200, { ok: true }, { 'holdfast-degraded': 'stale;age=12' }),
  )

  const first = await shop.send(paid('k1'))
  const again = await shop.send(paid('k1'))

  assert.deepEqual(
    [first.status, first.headers['holdfast-degraded']],
    [200, 'stale;age=12'],
    first.text,
  )
  assert.deepEqual([again.text, again.headers['holdfast-degraded']], [first.text, undefined])
})

const told = (...all: readonly Degradation[]): Degradation | undefined =>
  all.reduce<Degradation | undefined>(worse, undefined)

test('G1: of several degraded answers the worst is told', () => {
  assert.equal(told(staleFor(7_000), staleFor(12_001), staleFor(900)), 'stale;age=13')
  assert.equal(told(staleFor(7_000), 'fallback', staleFor(900_000)), 'fallback')
})
