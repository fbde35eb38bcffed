/**
 * Q2: the bug needs several things to go wrong at once, and is never seen again.
 *
 * Goal: what was seen once is seen as often as one likes, and without what does not belong to it.
 * Method: a card is charged three times, for which at least two faults must meet on one order. The seed
 * is run again, first with all faults that it had, then with fewer and fewer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimulateOptions, SimulationResult } from 'holdfast-dev/sim'
import { paid } from './support/till.ts'

const seeds = Array.from({ length: 12 }, (_, index) => index + 1)

async function hunt(
  options: Pick<SimulateOptions, 'seeds' | 'onlyFaults'>,
): Promise<SimulationResult> {
  const faults = ['lost-answer', 'duplicate', 'delay', 'loss'] as const
  return paid('paySwiping', { ...options, faults, asked: 'no order is charged three times' })
}

/** The first seed that charges a card three times, and what had gone wrong by then. */
async function found(): Promise<{ readonly seed: number; readonly faults: readonly string[] }> {
  const { violations } = await hunt({ seeds })
  assert.ok(violations[0], 'some seed charges a card three times')
  return violations[0]
}

test('by chance alone it comes and goes: some worlds show it and some do not', async () => {
  const { violations } = await hunt({ seeds })

  assert.ok(violations.length > 0)
  assert.ok(violations.length < seeds.length)
})

test('its seed shows it again, event by event the same', async () => {
  const { seed } = await found()

  const once = await hunt({ seeds: [seed] })
  const again = await hunt({ seeds: [seed] })

  assert.equal(again.traceHash, once.traceHash)
  assert.deepEqual(again.violations, once.violations)
  assert.equal(once.violations.length, 1)
})

test('faults that do not belong to it are left out, until every one that is left is needed', async () => {
  const { seed, faults } = await found()
  const isShown = async (onlyFaults: readonly string[]): Promise<boolean> =>
    (await hunt({ seeds: [seed], onlyFaults })).violations.length > 0

  let needed = faults
  for (const each of faults) {
    const fewer = needed.filter((name) => name !== each)
    if (await isShown(fewer)) needed = fewer
  }

  assert.ok(needed.length >= 2 && needed.length < faults.length)
  assert.ok(await isShown(needed))
  for (const each of needed) {
    assert.equal(await isShown(needed.filter((name) => name !== each)), false)
  }
})
