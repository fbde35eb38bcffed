/**
 * A circuit must not stay open while an instance of the callee is healthy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireHandler } from '../../core/base/world/network.ts'
import { edge } from '../model/edge.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { payments } from '../../../test/support/payments.ts'
import {
  json,
  neverRespond,
  notSent,
  startInstancesIn,
} from '../../../test/support/scripted-server.ts'

const SEEDS = [1, 2, 4]
const healthy = json(200, { cents: 5 })
const { balance } = edge(payments, { only: 'all', deadline: '6s' })

/** Starts instances whose behavior each phase of a test replaces. */
async function startPhases(seed: number, length: number, callsPerSecond: number) {
  const world = new ManualWorld({ seed })
  let current: readonly WireHandler[] = []
  const handlers = Array.from(
    { length },
    (_, index): WireHandler =>
      (request) =>
        (current[index] ?? assert.fail())(request),
  )
  const { call } = await startInstancesIn(world, handlers)
  /** Returns the number of seconds in which a call failed, with `code` if it is given. */
  return async (seconds: number, instances: readonly WireHandler[], code?: string) => {
    current = instances
    const failed = new Set<number>()
    const send = async (second: number): Promise<void> => {
      const outcome = await call.outcome(balance, { account: 'a' })
      if ('error' in outcome && (code === undefined || outcome.error.code === code))
        failed.add(second)
    }
    for (let second = 0; second < seconds; second += 1) {
      for (let count = 0; count < callsPerSecond; count += 1) void send(second)
      await world.advance(1_000)
    }
    return failed.size
  }
}

test('trial calls find the healthy instance among instances that hang', async () => {
  const blocked = []
  for (const seed of SEEDS) {
    const run = await startPhases(seed, 3, 6)
    await run(10, [neverRespond, neverRespond, neverRespond])
    blocked.push(await run(60, [neverRespond, neverRespond, healthy], 'HF_CIRCUIT_OPEN'))
  }

  // The trial in flight and one for each hanging instance take up to five seconds each.
  assert.ok(Math.max(...blocked) <= 15, `calls were rejected for ${blocked.join(', ')} s`)
})

for (const [breaker, callsPerSecond] of [
  ['opens', 4],
  ['stays closed', 1],
] as const) {
  test(`an ejected instance is used when the other one fails and the circuit ${breaker}`, async () => {
    const failing = []
    for (const seed of SEEDS) {
      const run = await startPhases(seed, 2, callsPerSecond)
      // Each ejection lasts twice as long as the previous one, and finally 30 to 90 seconds.
      await run(240, [notSent, healthy])
      failing.push(await run(90, [healthy, notSent]))
    }

    assert.ok(Math.max(...failing) <= 5, `calls failed for ${failing.join(', ')} s`)
  })
}
