/**
 * Tests which headers each kind of callee receives: `tracestate` goes to all, `baggage` only to
 * internal services, and credentials only to external services.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../core/base/time/deadline.ts'
import { edge } from '../model/edge.ts'
import { runInContext } from '../../core/telemetry/context.ts'
import { newTrace } from '../../core/telemetry/trace-context.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { payments } from '../../../test/support/payments.ts'
import { createCallFactory, createClient } from './client.ts'

for (const [callee, external, baggage] of [
  ['an internal service', [], 'tenant=t1'],
  ['an external service', ['payments'], undefined],
] as const) {
  test(`${callee} receives tracestate and ${baggage === undefined ? 'no baggage' : 'baggage'}`, async () => {
    const world = new ManualWorld()
    const call = createClient({ world, resolve: () => 'http://payments:80', external })
    const pay = edge(payments, { only: 'all', deadline: '1s' })
    const trace = newTrace(world.random, { tracestate: 'vendor=1', baggage: 'tenant=t1' })
    const context = { trace, deadline: Deadline.in(world.clock, 500), operation: 'orders.place' }

    await world.run(runInContext(context, () => call.outcome(pay.balance, { account: 'a' })))

    const { headers = {} } = world.network.sent[0] ?? {}
    assert.deepEqual([headers['tracestate'], headers['baggage']], ['vendor=1', baggage])
  })
}

for (const [callee, isExternal, authorization] of [
  ['an external service', true, 'Bearer secret'],
  ['an internal service with the same name', false, undefined],
] as const) {
  test(`an external service's credentials are ${authorization === undefined ? 'not sent' : 'sent'} to ${callee}`, async () => {
    const world = new ManualWorld()
    const calls = createCallFactory({
      name: 'orders',
      world,
      resolve: () => 'http://payments:80',
      declares: () => true,
      isExternal: () => isExternal,
      credentials: new Map([['payments', { authorization: 'Bearer secret' }]]),
    })
    const pay = edge(payments, { only: 'all', deadline: '1s' })

    await world.run(calls.bind(undefined).outcome(pay.balance, { account: 'a' }))

    assert.equal(world.network.sent[0]?.headers['authorization'], authorization)
  })
}
