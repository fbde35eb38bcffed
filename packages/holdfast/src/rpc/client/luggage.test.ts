/**
 * What came with a trace goes on with the calls of the work: all of it to our own, vendors' marks to others.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../time/index.ts'
import { edge } from '../../model/index.ts'
import { inContext, newTrace } from '../../telemetry/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { payments } from '../../../../../test/support/payments.ts'
import { callsOf, standaloneCaller } from './client.ts'

for (const [who, foreign, baggage] of [
  ['a service of ours', [], 'tenant=t1'],
  ['a foreign service', ['payments'], undefined],
] as const) {
  test(`the caller's words are told to ${who}: ${baggage ?? 'none'}`, async () => {
    const world = new ManualWorld()
    const call = standaloneCaller({ world, resolve: () => 'http://payments:80', foreign })
    const pay = edge(payments, { deadline: '1s' })
    const trace = newTrace(world.random, { tracestate: 'vendor=1', baggage: 'tenant=t1' })
    const context = { trace, deadline: Deadline.in(world.clock, 500), work: 'orders.place' }

    await world.run(inContext(context, () => call.outcome(pay.balance, { account: 'a' })))

    const { headers = {} } = world.network.sent[0] ?? {}
    assert.deepEqual([headers['tracestate'], headers['baggage']], ['vendor=1', baggage])
  })
}

for (const [who, isForeign, authorization] of [
  ['a foreign service', true, 'Bearer secret'],
  ['a service of ours, though it has the same name', false, undefined],
] as const) {
  test(`the credentials of a foreign service are told to ${who}: ${authorization !== undefined}`, async () => {
    const world = new ManualWorld()
    const calls = callsOf({
      name: 'orders',
      world,
      resolve: () => 'http://payments:80',
      declares: () => true,
      isForeign: () => isForeign,
      credentials: new Map([['payments', { authorization: 'Bearer secret' }]]),
    })
    const pay = edge(payments, { deadline: '1s' })

    await world.run(calls.within(undefined).outcome(pay.balance, { account: 'a' }))

    assert.equal(world.network.sent[0]?.headers['authorization'], authorization)
  })
}
