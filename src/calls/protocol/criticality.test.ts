/**
 * Tests that more critical requests are shed later and that related requests are shed together. The
 * tests cover header parsing, propagation through a service, and the hourly rotation of user
 * priorities.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { audit, pay } from '../../../test/support/payments.ts'
import { paymentsShop } from '../../../test/support/payments-shop.ts'
import { charge, json, startScripted } from '../../../test/support/scripted-server.ts'
import {
  admissionLevel,
  lowerCriticality,
  readCriticality,
  readUserPriority,
} from './criticality.ts'

test('criticality-never-rises, one-priority-level-per-trace: criticality can only be lowered, is validated, and gives one level per trace', () => {
  assert.equal(lowerCriticality('critical', 'sheddable'), 'sheddable')
  assert.equal(lowerCriticality('critical-plus', 'critical'), 'critical')
  assert.equal(lowerCriticality(undefined, 'critical-plus'), 'critical-plus')
  assert.equal(lowerCriticality(undefined, undefined), 'critical')
  assert.equal(readCriticality('root'), 'critical')
  assert.equal(readCriticality('sheddable;u=37'), 'sheddable')
  assert.equal(
    admissionLevel('critical', undefined, 'ab12'),
    admissionLevel('critical', undefined, 'ab99'),
  )
  assert.ok(
    admissionLevel('sheddable-plus', 127, 'ffff') < admissionLevel('critical', undefined, '0000'),
  )
})

test('outgoing calls inherit the criticality and user priority of the request', async () => {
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

test('one-priority-level-per-trace: all calls for one user share a priority for an hour, and the user name is not sent', async () => {
  const { world, call } = await startScripted(json(200, { authId: 'a1' }))
  const sentHeader = async (user: string): Promise<string | undefined> => {
    await world.run(call(pay.authorize, charge, { user }))
    return world.network.sent.at(-1)?.headers['holdfast-criticality']
  }

  const [first, again, other] = [
    await sentHeader('ann'),
    await sentHeader('ann'),
    await sentHeader('bob'),
  ]
  await world.advance(3_600_000)
  const later = await sentHeader('ann')

  assert.match(first ?? '', /^critical;u=\d{1,3}$/)
  assert.equal(again, first)
  assert.notEqual(other, first)
  assert.notEqual(later, first)
  assert.equal(
    admissionLevel('critical', readUserPriority(first), 'ab'),
    admissionLevel('critical', readUserPriority(again), 'cd'),
  )
  for (const invalid of [undefined, 'critical', 'critical;u=128', 'critical;u=-1', 'critical;v=1'])
    assert.equal(readUserPriority(invalid), undefined)
})
