/**
 * Q2: a bug needs several things to go wrong at once and cannot be reproduced.
 *
 * A failure should be replayable from its seed, without the irrelevant faults. A triple charge
 * needs at least two faults on one order. The tests replay its seed with all faults and then with
 * fewer and fewer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimulateOptions, SimulationResult } from 'holdfast-dev/sim'
import { findFailure } from '../support/seeds.ts'
import { simulatePayments } from './support/till.ts'

const SEEDS = 12

async function simulateTripleCharge(
  options: Pick<SimulateOptions, 'seeds' | 'onlyFaults'>,
): Promise<SimulationResult> {
  const faults = ['response-loss', 'duplicate', 'delay', 'request-loss'] as const
  return simulatePayments('paySwiping', {
    ...options,
    faults,
    invariant: 'no order is charged three times',
  })
}

let search: Promise<SimulationResult> | undefined

/** Returns a seed that charges a card three times, and the faults injected up to then. */
async function findFailingSeed(): Promise<{
  readonly seed: number
  readonly faults: readonly string[]
}> {
  const { violations } = await (search ??= findFailure(
    { recorded: 1, searchUpTo: SEEDS },
    (seeds) => simulateTripleCharge({ seeds }),
  ))
  assert.ok(violations[0], 'at least one seed charges a card three times')
  return violations[0]
}

test('the bug occurs with some seeds and not with others', async () => {
  await findFailingSeed()

  for (let seed = 1; seed <= SEEDS; seed += 1)
    if ((await simulateTripleCharge({ seeds: [seed] })).violations.length === 0) return
  assert.fail('Every seed charges a card three times.')
})

test('replaying the seed produces the same trace and the same violation', async () => {
  const { seed } = await findFailingSeed()

  const once = await simulateTripleCharge({ seeds: [seed] })
  const again = await simulateTripleCharge({ seeds: [seed] })

  assert.equal(again.traceHash, once.traceHash)
  assert.deepEqual(again.violations, once.violations)
  assert.equal(once.violations.length, 1)
})

test('shrinking removes faults until every remaining one is necessary', async () => {
  const { seed, faults } = await findFailingSeed()
  const reproduces = async (onlyFaults: readonly string[]): Promise<boolean> =>
    (await simulateTripleCharge({ seeds: [seed], onlyFaults })).violations.length > 0

  let needed = faults
  for (const each of faults) {
    const fewer = needed.filter((name) => name !== each)
    if (await reproduces(fewer)) needed = fewer
  }

  assert.ok(needed.length >= 2 && needed.length < faults.length)
  assert.ok(await reproduces(needed))
  for (const each of needed) {
    assert.equal(await reproduces(needed.filter((name) => name !== each)), false)
  }
})
