/**
 * C2: the row is written and the event is lost, or the reverse.
 *
 * A line should be in the orders table if and only if the warehouse packs it. Clients send each
 * request once, while processes crash and database connections are lost.
 * `crash-before-publish.slow.test.ts` shows the loss of a message that is sent after the commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast/services'
import { type CheckContext, simulate, type SimulationResult } from 'holdfast-dev/sim'
import { findFailure } from '../support/seeds.ts'
import { withOutbox, sendBeforeCommit } from './support/dual-write.ts'
import { protectedSeeds } from './support/protected-seeds.ts'

const LINES = 30
const FAILING_SEED = 1

async function simulateOrders(system: System, seeds: readonly number[]): Promise<SimulationResult> {
  return simulate(system, {
    access: 'audit', // The naive version declares no edges.
    seeds,
    // Suppress the simulator's own report of the dual write, so that the test can observe the
    // damage.
    allow: {
      errors: [
        { operation: 'orders.add', error: /inside a transaction|the warehouse call failed/ },
      ],
    },
    faults: ['crash', 'db-connection-lost'],
    workload: async (world) =>
      world.concurrently(LINES, async (n) => {
        const body = { orderId: `o${n}`, n: 1 }
        await world.request('orders', { method: 'POST', path: '/orders/add', body, deadline: '2s' })
      }),
    finally: {
      'every line that is packed was ordered': async (context) => {
        const { packed, ordered } = await readBothTables(context)
        assert.deepEqual(
          packed.filter((line) => !ordered.includes(line)),
          [],
        )
      },
      'every line that was ordered is packed': async (context) => {
        const { packed, ordered } = await readBothTables(context)
        assert.deepEqual(
          ordered.filter((line) => !packed.includes(line)),
          [],
        )
      },
    },
  })
}

async function readBothTables({
  sql,
}: CheckContext): Promise<Record<'packed' | 'ordered', readonly unknown[]>> {
  const packed = await sql('warehouse')`select order_id from packed`
  const ordered = await sql('orders')`select order_id from line`
  return {
    packed: packed.map((row) => row['order_id']),
    ordered: ordered.map((row) => row['order_id']),
  }
}

test('a message sent before the commit can describe a line that was never committed', async () => {
  await findFailure(
    {
      recorded: FAILING_SEED,
      searchUpTo: 10,
      isFailure: ({ violations }) =>
        violations.some(({ check }) => check === 'every line that is packed was ordered'),
    },
    (seeds: readonly number[]) => simulateOrders(sendBeforeCommit, seeds),
  )
})

test('with the outbox, the message and the line commit together or not at all', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 20)
  const { violations, faultsFired } = await simulateOrders(withOutbox, seeds)

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['db-connection-lost'] ?? 0) >= seeds.length / 4)
  assert.ok((faultsFired['crash'] ?? 0) >= (3 * seeds.length) / 20)
})
