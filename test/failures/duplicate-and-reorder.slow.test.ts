/**
 * N6: a message arrives twice, late or out of order.
 *
 * None of these should affect what the consumer commits. The shop is simulated on a network that
 * duplicates messages, delays them by up to two seconds and loses responses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../support/level.ts'
import { findFailure } from '../support/seeds.ts'
import { simulateShop } from './support/shop.ts'

test('without deduplication, a duplicated message is packed twice', async () => {
  const faults = ['duplicate'] as const
  const { violations } = await findFailure({ recorded: 1, searchUpTo: 10 }, (seeds) =>
    simulateShop('naive', { seeds, faults, invariant: 'no line is packed twice' }),
  )

  assert.ok(violations[0]?.faults.some((name) => name.startsWith('duplicate:orders>warehouse')))
})

test('without ordering, a delayed message is overtaken by the next one', async () => {
  const { violations } = await findFailure({ recorded: 3, searchUpTo: 20 }, (seeds) =>
    simulateShop('naive', {
      seeds,
      faults: ['delay'],
      invariant: 'the lines of an order are packed in order',
    }),
  )

  assert.ok(violations[0]?.faults.some((name) => name.startsWith('delay:orders>warehouse')))
})

test('an event edge packs each line once and in order', async () => {
  const faults = ['duplicate', 'delay', 'response-loss'] as const
  const seeds = byLevel({ push: 4, full: 25 })
  const { violations, faultsFired } = await simulateShop('holdfast', { seeds, faults })

  assert.deepEqual(violations, [])
  for (const fault of faults) assert.ok((faultsFired[fault] ?? 0) >= (3 * seeds) / 25, fault)
})
