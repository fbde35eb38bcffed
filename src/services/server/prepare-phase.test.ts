/**
 * Tests a prepare phase that is still waiting for an unresponsive dependency when the request's
 * deadline passes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimedSignal } from '../../core/base/world/wait.ts'
import { pay } from '../../../test/support/payments.ts'
import {
  charge,
  ORIGIN,
  startScripted,
  neverRespond,
} from '../../../test/support/scripted-server.ts'
import { createCallFactory } from '../../calls/client/client.ts'
import { runPreparePhase } from './prepare-phase.ts'
import type { Call } from '../../calls/model/call.ts'

test('a request that times out aborts the calls that its prepare phase made', async () => {
  const signals: AbortSignal[] = []
  const { world } = await startScripted((request) => {
    signals.push(request.signal)
    return neverRespond(request)
  })
  const dependencies = createCallFactory({
    name: 'orders',
    world,
    resolve: () => ORIGIN,
    declares: () => true,
    isExternal: () => false,
  })
  const timed = new TimedSignal({ reason: () => new Error('too late') }, undefined)
  const handler = {
    // Two concurrent calls check that both listen to the request's signal.
    prepare: async ({ call }: { readonly call: Call }) =>
      Promise.all([call(pay.authorize, charge), call(pay.authorize, { ...charge, orderId: 'o2' })]),
    run: () => undefined,
  }
  // The prepare phase reads no other fields of these two contexts.
  const work = runPreparePhase(
    { dependencies, serviceContext: {} } as never,
    {
      input: charge,
      timed,
      route: { kind: 'operation', operation: pay.authorize.operation },
    } as never,
    handler,
  )
  const failed = assert.rejects(work)
  await world.advance(0)

  timed.onTime()
  await failed
  await world.advance(0)

  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, true],
  )
  assert.equal(world.timersPending, 0)
})
