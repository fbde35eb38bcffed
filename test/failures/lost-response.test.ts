/**
 * N2: the work is done, the response is lost, and the retry charges the card again.
 *
 * A retry should get the stored response and have no further effect. A checkout service charges
 * cards while responses are lost after the commit. The two ways to pay differ in the
 * `idempotencyKey` in the card service's contract.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulatePayments } from './support/till.ts'

const faults = ['response-loss'] as const

test('without an idempotency key, a retry after a lost response charges the card twice', async () => {
  const { violations } = await simulatePayments('paySwiping', { seeds: 10, faults })

  assert.ok(violations.length > 0)
  assert.ok(violations[0]?.faults.some((name) => name.startsWith('response-loss:till>card')))
})

test('without lost responses, the same retry loop charges each card once and hides the bug', async () => {
  const { violations } = await simulatePayments('paySwiping', { seeds: 3, faults: [] })

  assert.deepEqual(violations, [])
})

test('with an idempotency key, each card is charged once despite lost responses', async () => {
  const { violations, faultsFired } = await simulatePayments('pay', { seeds: 20, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['response-loss'] ?? 0) >= 5)
})

test('with an idempotency key, each card is charged once despite network faults and crashes', async () => {
  const { violations, faultsFired } = await simulatePayments('pay', {
    seeds: 20,
    faults: [
      'response-loss',
      'request-loss',
      'duplicate',
      'delay',
      'crash',
      'partition',
      'db-connection-lost',
    ],
  })

  assert.deepEqual(violations, [])
  assert.ok(Object.keys(faultsFired).length >= 5, JSON.stringify(faultsFired))
})
