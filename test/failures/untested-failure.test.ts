/**
 * Q1: failure handling first runs in production.
 *
 * Bugs that appear only under faults should be found before release. The tests run the same
 * services and SQL without faults, where the bug never appears, and then with them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulatePayments } from './support/till.ts'

test('without faults, 100 orders do not reveal the bug', async () => {
  const { violations, faultsFired } = await simulatePayments('paySwiping', { seeds: 5, faults: [] })

  assert.deepEqual(violations, [])
  assert.deepEqual(faultsFired, {})
})

test('lost responses, duplicates and crashes each reveal the bug, and the report names the fault', async () => {
  for (const fault of ['response-loss', 'duplicate', 'crash'] as const) {
    const { violations } = await simulatePayments('paySwiping', { seeds: 10, faults: [fault] })

    const [found] = violations
    assert.equal(found?.check, 'each order is charged once', fault)
    assert.ok(found.faults.some((name) => name.startsWith(`${fault}:`)))
  }
})

test('without the bug, the same seeds find no violation', async () => {
  const faults = ['response-loss', 'duplicate', 'crash'] as const
  const { violations, faultsFired } = await simulatePayments('pay', { seeds: 10, faults })

  assert.deepEqual(violations, [])
  for (const fault of faults) assert.ok((faultsFired[fault] ?? 0) > 0, fault)
})
