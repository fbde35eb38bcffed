/**
 * N4: two sides cannot communicate.
 *
 * A partition should delay accepted events without losing or duplicating them, and no call should
 * outlast its deadline. The shop is simulated with links that are cut for up to three seconds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { assertProtected, findFailure, findProtectedRun } from '../support/seeds.ts'
import { holdfastShop, orders, simulateShop } from './support/shop.ts'

const faults = ['partition'] as const

test('three naive attempts run out during the partition, and the line is lost', async () => {
  // About one seed in 25 loses a line.
  const { violations } = await findFailure({ recorded: 41, searchUpTo: 100 }, (seeds) =>
    simulateShop('naive', { seeds, faults, invariant: 'no line is lost' }),
  )

  assert.ok(violations.every(({ faults: fired }) => fired.length > 0))
})

test('events wait in the outbox and arrive once and in order after the partition heals', async () => {
  const seeds = byLevel({ push: 3, full: 20 })
  const result = await simulateShop('holdfast', { seeds, faults })

  assertProtected(result, faults)
  assert.ok((result.faultsFired['partition'] ?? 0) >= seeds / 4)
})

test('a call across a cut link ends within its deadline with an unknown outcome', async () => {
  const waits: { readonly durationMs: number; readonly kind: string }[] = []
  const isReached = () => waits.some(({ kind }) => kind === 'unknown')
  const result = await findProtectedRun({ recorded: 8, searchUpTo: 25, isReached }, (seeds) =>
    simulate(holdfastShop(), {
      seeds,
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
    }),
  )

  assertProtected(result, faults)
  assert.ok(waits.every(({ durationMs }) => durationMs <= 501))
})
