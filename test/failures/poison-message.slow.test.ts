/**
 * F7: one bad event blocks a queue or is retried forever.
 *
 * A failing event should block only its own ordering key, be attempted a bounded number of times,
 * and be delivered in order once the consumer is fixed. The warehouse cannot pack one line of order
 * `o0` until the test fixes it. test/core/events/redelivery.pg.test.ts covers the redrive of dead letters.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type WorkloadContext,
  simulate,
  type SimulateOptions,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { assertProtected } from '../support/seeds.ts'
import { ordersInOneQueue } from './support/single-queue.ts'
import {
  naiveShop,
  holdfastShop,
  ORDERS,
  invariants,
  sixOrders,
  warehouse,
} from './support/shop.ts'

/** The lines of each order that were packed before the warehouse was fixed. */
type Parcels = Readonly<Record<string, readonly number[]>>

const ALL_LINES = [1, 2, 3, 4]

async function simulatePoison(
  buildShop: typeof holdfastShop,
  options: Pick<SimulateOptions, 'seeds' | 'faults' | 'stubs'> & {
    /** The line of `o0` that cannot be packed. */
    readonly poison: number
    readonly appliesFix: boolean
  },
): Promise<{ readonly result: SimulationResult; readonly before: readonly Parcels[] }> {
  const { poison, appliesFix, ...rest } = options
  const before: Parcels[] = []
  let isFixed = false
  const system = buildShop(({ orderId, n }) => {
    if (orderId === 'o0' && n === poison && !isFixed) throw new Error('the line cannot be packed')
  })
  const workload = async (world: WorkloadContext): Promise<void> => {
    isFixed = false
    await sixOrders(world)
    await world.sleep('30s')
    before.push(await fetchParcels(world))
    isFixed = appliesFix
  }
  // Faults end after five seconds, so that they do not affect reading the parcels.
  const faultDuration = '5s'
  const operation = system.eventEdges.length > 0 ? 'warehouse<orders.added' : 'warehouse.pack'
  const allow = { errors: [{ operation, error: /the line cannot be packed/ }] }
  return {
    result: await simulate(system, {
      access: 'audit', // The naive version declares no edges.
      ...rest,
      allow,
      faultDuration,
      workload,
      finally: invariants,
    }),
    before,
  }
}

async function fetchParcels(world: WorkloadContext): Promise<Parcels> {
  const { parcel } = world.client(warehouse, { deadline: '30s' })
  const lines = ORDERS.map(async (orderId) => [orderId, await parcel({ orderId })] as const)
  return Object.fromEntries(await Promise.all(lines))
}

test('with a single queue, other orders wait behind the poison message', async () => {
  const stubs = { orders: ordersInOneQueue }

  const { before } = await simulatePoison(naiveShop, {
    seeds: byLevel({ push: 1, full: 3 }),
    faults: [],
    stubs,
    poison: 2,
    appliesFix: true,
  })

  for (const { o0, ...others } of before) {
    assert.deepEqual(o0, [1])
    assert.ok(Object.values(others).some((lines) => lines.length < ALL_LINES.length))
  }
})

test('with an event edge, only the affected order waits, and it completes in order after the fix', async () => {
  const faults = ['duplicate', 'delay', 'response-loss'] as const

  const seeds = byLevel({ push: 3, full: 10 })
  const { before, result } = await simulatePoison(holdfastShop, {
    seeds,
    faults,
    poison: 2,
    appliesFix: true,
  })

  for (const { o0, ...others } of before) {
    assert.deepEqual(o0, [1])
    assert.deepEqual(Object.values(others), [ALL_LINES, ALL_LINES, ALL_LINES, ALL_LINES, ALL_LINES])
  }
  assertProtected(result, faults)
  assert.equal(before.length, seeds)
})

test('an event that keeps failing is dead-lettered after 34 attempts', async () => {
  const { result } = await simulatePoison(holdfastShop, {
    seeds: 1,
    faults: [],
    poison: 4,
    appliesFix: false,
  })

  const [violation] = result.violations
  assert.equal(violation?.kind, 'liveness')
  assert.match(violation.detail, /1 events dead-lettered after 34 attempts/)
})
