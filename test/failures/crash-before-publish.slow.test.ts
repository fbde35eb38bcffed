/**
 * F5: the process dies between the write and the message.
 *
 * Every line that orders accepts should reach the warehouse. The shop is simulated with crashes,
 * some of them during a commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'
import { simulateShop } from './support/shop.ts'

const faults = ['crash'] as const
const FAILING_SEED = 4

test('a message sent after the commit is lost when the process crashes', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 20 }, (seeds) =>
    simulateShop('naive', { seeds, faults, invariant: 'no line is lost' }),
  )

  assert.ok(violations[0]?.faults.some((name) => name.startsWith('crash:')))
})

test('with the outbox, no accepted line is lost, duplicated or reordered', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 20)
  const { violations, faultsFired } = await simulateShop('holdfast', { seeds, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['crash'] ?? 0) >= seeds.length / 4)
})
