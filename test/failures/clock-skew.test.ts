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
import { buildBadgeSystem, type Ordering, writeAndCorrect } from './support/name-badge.ts'

const CUSTOMERS = 5

function simulateCorrections(ordering: Ordering): Promise<SimulationResult> {
  return simulate(buildBadgeSystem(ordering), {
    seeds: 15,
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
  const { violations } = await simulateCorrections('wall-clock')

  assert.ok(violations.length > 0)
  assert.equal(violations[0]?.check, 'the badge shows the corrected name')
  assert.ok(violations[0]?.faults.some((name) => name.startsWith('clock-skew:')))
})

test('ordering by HLC timestamp preserves the correction under the same clock skew', async () => {
  const { violations, faultsFired } = await simulateCorrections('hlc')

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['clock-skew'] ?? 0) >= 3)
})
