/**
 * T4: the clock jumps forward or back.
 *
 * No deadline, retry or backoff should depend on the wall clock. The same calls, with some
 * responses lost, run once with a steady wall clock and once with one that jumps by up to a day on
 * every read.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../../src/calls/client/client.ts'
import type { Clock } from '../../src/core/base/world/world.ts'
import { byLevel } from '../support/level.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { pay } from '../support/payments.ts'
import {
  createJumpingClock,
  createClockWithOneJump,
  waitByWallClock,
} from './support/jumping-clock.ts'

const SEEDS = Array.from({ length: byLevel({ push: 6, full: 50 }) }, (_, index) => index + 1)

test('a two-second wait on the wall clock ends early or never when the clock jumps', () => {
  const waitMs = 2_000
  const hourMs = 3_600_000

  assert.equal(waitByWallClock(createClockWithOneJump(0), { waitMs }), waitMs)
  assert.ok(waitByWallClock(createClockWithOneJump(hourMs), { waitMs }) < 600)
  assert.equal(
    waitByWallClock(createClockWithOneJump(-hourMs), { waitMs }),
    Number.POSITIVE_INFINITY,
  )
})

test('calls through an edge have the same outcomes and timing when the wall clock jumps', async () => {
  for (const seed of SEEDS) {
    const steady = await runCalls(seed, (world) => world.clock)
    const jumping = await runCalls(seed, (world) => createJumpingClock(seed, world.clock))

    assert.deepEqual(jumping, steady)
    assert.ok(steady.every(({ atMs }, index) => atMs - (steady[index - 1]?.atMs ?? 0) <= 1_000))
  }
})

interface CallResult {
  readonly kind: string
  readonly atMs: number
}

/** Makes ten calls while every third response is lost. Returns each outcome and its time. */
async function runCalls(
  seed: number,
  createClock: (world: ManualWorld) => Clock,
): Promise<CallResult[]> {
  const world = new ManualWorld({ seed })
  let requests = 0
  await world.network.listen({ host: 'payments', port: 1 }, async () => {
    requests += 1
    if ((requests + seed) % 3 === 0) await new Promise(() => undefined)
    return { status: 200, headers: {}, body: new TextEncoder().encode('{"cents":5}') }
  })
  const { timers, random, network } = world
  const call = createClient({
    world: { clock: createClock(world), timers, random, network },
    resolve: () => 'http://payments:1',
  })
  const results: CallResult[] = []
  for (let n = 0; n < 10; n += 1) {
    const { kind } = await world.run(call.outcome(pay.balance, { account: `a${n}` }))
    results.push({ kind, atMs: world.clock.monotonicMs() })
  }
  return results
}
