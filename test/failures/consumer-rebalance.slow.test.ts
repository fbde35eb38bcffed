/**
 * N10: a rebalance processes a message twice.
 *
 * The simulated broker takes a partition from a consumer that is handling a message, and gives it to
 * another instance, which starts at an earlier offset.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { declareShop } from '../support/kafka-shop/system.ts'
import { findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'

const STEPS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
const FAILING_SEED = 1

async function simulateRebalances(
  hasInbox: boolean,
  seeds: readonly number[],
): Promise<SimulationResult> {
  const { shop, orders } = declareShop('shop', { forgetsEvents: !hasInbox })
  return simulate(shop, {
    seeds,
    broker: 'faulty',
    faults: ['broker-rebalance'],
    instances: { ledger: 2 },
    workload: async (world) => {
      for (const n of STEPS) {
        await world.client(orders).send({ event: 'placed', steps: [{ key: 'a', n }] })
        await world.sleep('50ms')
      }
    },
    finally: {
      'each event is booked once and in order': async ({ sql }) => {
        assert.deepEqual(
          await sql('ledger')`select n from seen order by place`,
          STEPS.map((n) => ({ n })),
        )
      },
    },
  })
}

test('a consumer that relies on its offsets books an event twice after a rebalance', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 4 }, (seeds) =>
    simulateRebalances(false, seeds),
  )

  assert.equal(violations[0]?.check, 'each idempotency key has at most one effect')
  assert.ok(
    violations.every(({ faults }) => faults.some((name) => name.startsWith('broker-rebalance'))),
  )
})

test('with the inbox, each event is booked once and in order', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 4)
  const { violations, faultsFired } = await simulateRebalances(true, seeds)

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['broker-rebalance'] ?? 0) >= seeds.length / 2)
})
