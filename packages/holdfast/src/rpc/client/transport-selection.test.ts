/**
 * Tests that a call uses the transport that its edge declares, except that external services always
 * use HTTP.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../../model/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { payments } from '../../../../../test/support/payments.ts'
import { createClient } from './client.ts'

for (const [declared, external, expected] of [
  [undefined, [], 'http'],
  ['mux', [], 'mux'],
  ['http', [], 'http'],
  ['mux', ['payments'], 'http'],
] as const) {
  const callee = external.length === 0 ? 'an internal service' : 'an external service'
  test(`an edge to ${callee} with transport ${declared ?? 'unset'} uses ${expected}`, async () => {
    const world = new ManualWorld()
    const call = createClient({ world, resolve: () => 'http://payments:80', external })
    const pay = edge(payments, {
      only: 'all',
      deadline: '1s',
      ...(declared === undefined ? {} : { transport: declared }),
    })

    await world.run(call.outcome(pay.balance, { account: 'a' }))

    assert.deepEqual(
      new Set(world.network.sent.map(({ transport }) => transport)),
      new Set([expected]),
    )
  })
}
