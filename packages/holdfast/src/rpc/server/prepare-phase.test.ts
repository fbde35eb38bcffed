/**
 * A handler asks a neighbour who never answers, and then nobody waits for the handler any more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Call } from '../../model/index.ts'
import { TimedSignal } from '../../world/index.ts'
import { pay } from '../../../../../test/support/payments.ts'
import { charge, ORIGIN, scripted, silence } from '../../../../../test/support/scripted.ts'
import { callsOf } from '../client/client.ts'
import { ask } from './prepare-phase.ts'

test('a request that nobody waits for takes back what its handler has asked', async () => {
  const asked: AbortSignal[] = []
  const { world } = await scripted((request) => {
    asked.push(request.signal)
    return silence(request)
  })
  const neighbours = callsOf({
    name: 'orders',
    world,
    resolve: () => ORIGIN,
    declares: () => true,
    isForeign: () => false,
  })
  const timed = new TimedSignal({ reason: () => new Error('too late') }, undefined)
  const handler = {
    // Two at once: the second one listens to the same request.
    ask: async ({ call }: { readonly call: Call }) =>
      Promise.all([call(pay.authorize, charge), call(pay.authorize, { ...charge, orderId: 'o2' })]),
    run: () => undefined,
  }
  // Nothing else of the two is read for this.
  const work = ask({ neighbours } as never, { input: charge, timed } as never, handler)
  const failed = assert.rejects(work)
  await world.advance(0)

  timed.onTime()
  await failed
  await world.advance(0)

  assert.deepEqual(
    asked.map(({ aborted }) => aborted),
    [true, true],
  )
  assert.equal(world.timersPending, 0)
})
