/**
 * Goal: what matters more is refused later, and what belongs together is refused together. Method: claims as
 * they are read and written, a service that asks another on behalf of its caller, and an hour that passes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { audit, pay } from '../../../../../test/support/payments.ts'
import { paymentsShop } from '../../../../../test/support/payments-shop.ts'
import { charge, json, scripted } from '../../../../../test/support/scripted.ts'
import { levelIn, lower, readCriticality, readRank } from './criticality.ts'

test('R1, R2: a claim can only be lowered, is bounded, and is one for the whole trace', () => {
  assert.equal(lower('critical', 'sheddable'), 'sheddable')
  assert.equal(lower('critical-plus', 'critical'), 'critical')
  assert.equal(lower(undefined, 'critical-plus'), 'critical-plus')
  assert.equal(lower(undefined, undefined), 'critical')
  assert.equal(readCriticality('root'), 'critical')
  assert.equal(readCriticality('sheddable;u=37'), 'sheddable')
  assert.equal(levelIn('critical', undefined, 'ab12'), levelIn('critical', undefined, 'ab99'))
  assert.ok(levelIn('sheddable-plus', 127, 'ffff') < levelIn('critical', undefined, '0000'))
})

test('work inherits the criticality and the rank of its request, and its calls say so', async () => {
  const shop = await paymentsShop(undefined, {
    beforePay: async (call) => call.outcome(audit.check, { orderId: 'o1' }),
  })

  await shop.send({
    path: '/payments/pay',
    body: { orderId: 'o1', cents: 5 },
    headers: { 'idempotency-key': 'k1', 'holdfast-criticality': 'sheddable;u=37' },
  })

  assert.equal(shop.network.sent[0]?.headers['holdfast-criticality'], 'sheddable;u=37')
})

test('R2: all calls for one user have one rank for an hour, wherever they begin, and the name stays here', async () => {
  const { world, call } = await scripted(json(200, { authId: 'a1' }))
  const claimed = async (user: string): Promise<string | undefined> => {
    await world.run(call(pay.authorize, charge, { user }))
    return world.network.sent.at(-1)?.headers['holdfast-criticality']
  }

  const [first, again, other] = [await claimed('ann'), await claimed('ann'), await claimed('bob')]
  await world.advance(3_600_000)
  const later = await claimed('ann')

  assert.match(first ?? '', /^critical;u=\d{1,3}$/)
  assert.equal(again, first)
  assert.notEqual(other, first)
  assert.notEqual(later, first)
  assert.equal(
    levelIn('critical', readRank(first), 'ab'),
    levelIn('critical', readRank(again), 'cd'),
  )
  for (const nonsense of [undefined, 'critical', 'critical;u=128', 'critical;u=-1', 'critical;v=1'])
    assert.equal(readRank(nonsense), undefined)
})
