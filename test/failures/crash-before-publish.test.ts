/**
 * F5: the process dies between the write and the message.
 *
 * Every line that orders accepts should reach the warehouse. The shop is simulated with crashes,
 * some of them during a commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulateShop } from './support/shop.ts'

const faults = ['crash'] as const

test('a message sent after the commit is lost when the process crashes', async () => {
  const { violations } = await simulateShop('naive', {
    seeds: 20,
    faults,
    invariant: 'no line is lost',
  })

  assert.ok(violations.length > 0)
  assert.ok(violations[0]?.faults.some((name) => name.startsWith('crash:')))
})

test('with the outbox, no accepted line is lost, duplicated or reordered', async () => {
  const { violations, faultsFired } = await simulateShop('holdfast', { seeds: 20, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['crash'] ?? 0) >= 5)
})
