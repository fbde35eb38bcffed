/**
 * Q1: failure handling first runs in production.
 *
 * Bugs that appear only under faults should be found before release. The tests run the same
 * services and SQL without faults, where the bug never appears, and then with them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../support/level.ts'
import { assertProtected, findFailure } from '../support/seeds.ts'
import { simulatePayments } from './support/till.ts'

const faults = ['response-loss', 'duplicate', 'crash'] as const
const FAILING_SEEDS = { 'response-loss': 1, duplicate: 1, crash: 1 }

test('without faults, no order reveals the bug', async () => {
  const { violations, faultsFired } = await simulatePayments('paySwiping', {
    seeds: byLevel({ push: 1, full: 5 }),
    faults: [],
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(faultsFired, {})
})

test('lost responses, duplicates and crashes each reveal the bug, and the report names the fault', async () => {
  for (const fault of faults) {
    const { violations } = await findFailure(
      { recorded: FAILING_SEEDS[fault], searchUpTo: 10 },
      (seeds) => simulatePayments('paySwiping', { seeds, faults: [fault] }),
    )

    const [found] = violations
    assert.equal(found?.check, 'each order is charged once', fault)
    assert.ok(found.faults.some((name) => name.startsWith(`${fault}:`)))
  }
})

test('without the bug, the same seeds find no violation', async () => {
  const seeds = byLevel({ push: [...new Set([...Object.values(FAILING_SEEDS), 1, 2])], full: 10 })

  assertProtected(await simulatePayments('pay', { seeds, faults }), faults)
})
