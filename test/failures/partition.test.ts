/**
 * N4: two sides cannot communicate.
 *
 * A partition should delay accepted events without losing or duplicating them, and no call should
 * outlast its deadline. The shop is simulated with links that are cut for up to three seconds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { holdfastShop, orders, simulateShop } from './support/shop.ts'

const faults = ['partition'] as const

test('three naive attempts run out during the partition, and the line is lost', async () => {
  const { violations } = await simulateShop('naive', {
    // About one seed in 25 loses a line.
    seeds: 100,
    faults,
    invariant: 'no line is lost',
  })

  assert.ok(violations.length > 0)
  assert.ok(violations.every(({ faults: fired }) => fired.length > 0))
})

test('events wait in the outbox and arrive once and in order after the partition heals', async () => {
  const { violations, faultsFired } = await simulateShop('holdfast', { seeds: 20, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['partition'] ?? 0) >= 5)
})

test('a call across a cut link ends within its deadline with an unknown outcome', async () => {
  const waits: { readonly durationMs: number; readonly kind: string }[] = []
  const { violations } = await simulate(holdfastShop(), {
    seeds: 25,
    faults,
    workload: async (world) => {
      const { add } = world.client(orders, { deadline: '500ms' })
      await world.concurrently(60, async (n) => {
        // A longer workload makes it certain that a link is cut while some call is in flight.
        await world.sleep(`${n * 40}ms`)
        const startMs = performance.now()
        const { kind } = await add.outcome({ orderId: `o${n}`, n: 1 })
        waits.push({ durationMs: performance.now() - startMs, kind })
      })
    },
  })

  assert.deepEqual(violations, [])
  assert.ok(waits.some(({ kind }) => kind === 'unknown'))
  assert.ok(waits.every(({ durationMs }) => durationMs <= 501))
})
