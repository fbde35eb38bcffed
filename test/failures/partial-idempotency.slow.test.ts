/**
 * C8: the entry point is idempotent, but a later step is not.
 *
 * A client that retries after a crash should be charged once. Both ways to pay have an idempotency
 * key at the checkout service, but only one also has a key at the card service. The checkout
 * service crashes between the charge and its own commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'
import { simulatePayments } from './support/till.ts'

const faults = ['crash', 'db-connection-lost'] as const
const FAILING_SEED = 1

test('with an idempotency key only at the entry point, a retried order is charged twice', async () => {
  await findFailure({ recorded: FAILING_SEED, searchUpTo: 10 }, (seeds) =>
    simulatePayments('paySwiping', { seeds, faults }),
  )
})

test('with an idempotency key at every step, each card is charged once despite crashes', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 20)
  const { violations, faultsFired } = await simulatePayments('pay', { seeds, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['crash'] ?? 0) >= seeds.length / 4)
})
