/**
 * N11: a service in another language breaks the protocol.
 *
 * Each version of a handwritten service is correct on a reliable network. Holdfast's client then calls
 * it over one that loses a response, or that delays a call until after its compensation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from 'holdfast/services'
import { loyalty } from '../../examples/interop/loyalty/contract.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { HandwrittenService, type Mistake } from '../support/handwritten-service.ts'
import { loseConnection } from '../support/scripted-server.ts'

const toLoyalty = edge(loyalty, { only: 'all', deadline: '1s' })

/** Redeems 30 of 100 points, refunds them as a workflow would, and returns the final balance. */
async function redeemAndRefund(
  mistake: Mistake | undefined,
  fault?: 'lost response' | 'late call',
): Promise<number> {
  const service = new HandwrittenService(mistake)
  const { world } = service
  await world.network.listen({ host: 'loyalty', port: 1 }, async (request) => {
    if (fault === 'late call' && request.path === '/loyalty/redeem')
      await sleep(world.timers, 5_000)
    const response = await service.handle({ ...request, caller: 'orders' })
    return fault === 'lost response' && world.network.sent.length === 1
      ? loseConnection(request)
      : response
  })
  const call = createClient({ world, name: 'orders', resolve: () => 'http://loyalty:1' })
  const order = { orderId: 'o1', customer: 'ada', points: 30 }
  await world.run(call.outcome(toLoyalty.redeem, order))
  await world.run(call(toLoyalty.refund, order))
  await world.advance(10_000)
  return service.balanceOf('ada')
}

for (const [mistake, fault, rule, detail] of [
  ['ignores keys', 'lost response', 'duplicate-key', /left 3 effects instead of 2/],
  [
    'forgets an early compensation',
    'late call',
    'overtaking-compensation',
    /left 1 effect instead of 0/,
  ],
] as const) {
  test(`without the check, a service that ${mistake} works until a ${fault} costs 30 points`, async () => {
    assert.equal(await redeemAndRefund(mistake), 100)
    assert.equal(await redeemAndRefund(mistake, fault), 70)
  })

  test(`the check rejects a service that ${mistake}, and names the fault`, async () => {
    const results = await new HandwrittenService(mistake).conform()

    const failed = results.find(({ status }) => status === 'failed')
    assert.equal(failed?.rule, rule)
    assert.match(failed.detail ?? '', detail)
  })
}

test('the service that passes the check loses no points under either fault', async () => {
  const results = await new HandwrittenService().conform()

  assert.deepEqual(new Set(results.map(({ status }) => status)), new Set(['passed']))
  assert.equal(await redeemAndRefund(undefined, 'lost response'), 100)
  assert.equal(await redeemAndRefund(undefined, 'late call'), 100)
})
