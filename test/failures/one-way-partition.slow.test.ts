/**
 * N5: A reaches B, but B cannot reach A.
 *
 * A caller should not treat a missing response as a failure. Cards are charged while links are cut
 * in one direction, so requests take effect but their responses are lost.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type WorkloadContext, simulate, type SimulationResult } from 'holdfast-dev/sim'
import { assertProtected, findFailure, findProtectedRun } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'
import { card, simulatePayments, shopping } from './support/till.ts'

const faults = ['one-way-partition'] as const
const CHARGES = 60
const FAILING_SEED = 10

/** What the caller concludes about a charge. */
type Conclusion = 'charged' | 'not charged' | 'unknown'

/** Charges one order with a 400 ms deadline. */
type Charge = (world: WorkloadContext) => (orderId: string) => Promise<Conclusion>

const chargeNaively: Charge = (world) => async (orderId) => {
  const request = { method: 'POST', path: '/card/swipe', body: { orderId } }
  const response = await world
    .request('card', { ...request, deadline: '400ms' })
    .catch(() => undefined)
  return response?.status === 200 ? 'charged' : 'not charged'
}

const chargeThroughEdge: Charge = (world) => {
  const { charge } = world.client(card, { deadline: '400ms' })
  return async (orderId) => {
    const { kind } = await charge.outcome({ orderId })
    if (kind === 'ok') return 'charged'
    return kind === 'unknown' ? 'unknown' : 'not charged'
  }
}

/** Charges many orders and compares the caller's conclusions with the card service's table. */
async function simulateCharges(
  createCharge: Charge,
  seeds: readonly number[],
): Promise<SimulationResult & { readonly counts: Readonly<Record<Conclusion, number>> }> {
  const counts = { charged: 0, 'not charged': 0, unknown: 0 }
  const conclusions = new Map<string, Conclusion>()
  const result = await simulate(shopping, {
    seeds,
    faults,
    workload: async (world) => {
      conclusions.clear()
      const charge = createCharge(world)
      await world.concurrently(CHARGES, async (n) => {
        const conclusion = await charge(`o${n}`)
        conclusions.set(`o${n}`, conclusion)
        counts[conclusion] += 1
      })
    },
    finally: {
      'every definite conclusion matches the charges in the database': async ({ sql }) => {
        const rows = await sql('card')`select order_id from charged`
        const done = new Set(rows.map((row) => String(row['order_id'])))
        return [...conclusions].every(([orderId, conclusion]) =>
          done.has(orderId) ? conclusion !== 'not charged' : conclusion !== 'charged',
        )
      },
    },
  })
  return { ...result, counts }
}

test('a caller that treats a timeout as a failure reports charged orders as not charged', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 20 }, (seeds) =>
    simulateCharges(chargeNaively, seeds),
  )

  assert.ok(violations[0]?.faults.every((name) => name.startsWith('one-way-partition')))
})

test('an edge reports a timeout as unknown, and its definite outcomes are always correct', async () => {
  const { counts, ...result } = await findProtectedRun(
    { recorded: FAILING_SEED, searchUpTo: 20, isReached: (run) => run.counts.unknown > 0 },
    (seeds: readonly number[]) => simulateCharges(chargeThroughEdge, seeds),
  )

  assertProtected(result, faults)
  assert.ok(counts.charged > counts.unknown)
})

test('retries with an idempotency key charge each order once, whichever direction is cut', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 20)
  const { violations, faultsFired } = await simulatePayments('pay', { seeds, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['one-way-partition'] ?? 0) >= seeds.length / 4)
})
