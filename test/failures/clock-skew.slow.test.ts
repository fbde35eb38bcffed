/**
 * T1: last write wins, and the clock is wrong.
 *
 * A correction should never lose to the value that it corrects. The badge service receives both
 * writes and stores the later one, while clocks are skewed by up to two seconds and messages are
 * reordered. Writes are ordered either by wall clock or by HLC timestamp.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { findFailure } from '../support/seeds.ts'
import { buildBadgeSystem, type Ordering, writeAndCorrect } from './support/name-badge.ts'
import { protectedSeeds } from './support/protected-seeds.ts'

const CUSTOMERS = 5
const FAILING_SEED = 3

function simulateCorrections(
  ordering: Ordering,
  seeds: readonly number[],
): Promise<SimulationResult> {
  return simulate(buildBadgeSystem(ordering), {
    seeds,
    faults: ['clock-skew', 'delay'],
    workload: async (world) => {
      await world.concurrently(CUSTOMERS, (n) => writeAndCorrect(world, `c${n}`))
    },
    finally: {
      'the badge shows the corrected name': async ({ sql }) => {
        const rows = await sql('badge')`select name from badge`
        return rows.length === CUSTOMERS && rows.every((row) => row['name'] === 'Ada')
      },
    },
  })
}

test('ordering by wall clock loses a correction from a service whose clock is behind', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 15 }, (seeds) =>
    simulateCorrections('wall-clock', seeds),
  )

  assert.equal(violations[0]?.check, 'the badge shows the corrected name')
  assert.ok(violations[0]?.faults.some((name) => name.startsWith('clock-skew:')))
})

test('ordering by HLC timestamp preserves the correction under the same clock skew', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 15)
  const { violations, faultsFired } = await simulateCorrections('hlc', seeds)

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['clock-skew'] ?? 0) >= seeds.length / 5)
})
