/**
 * C5: strong consistency everywhere is slow, and eventual consistency everywhere oversells.
 *
 * One box office sells a ticket whenever `sold` says that one is left, while visitors keep reading
 * `poster`. The three tests differ only in the levels of those two queries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { assertProtected, findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'
import { buildTicketShop } from './support/ticket-shop.ts'

const SEATS = 6
const FAILING_SEED = 2
const CHECK = 'no more tickets are sold than there are seats'

async function simulateSale(
  levels: Parameters<typeof buildTicketShop>[0],
  seeds = protectedSeeds(FAILING_SEED, 5),
) {
  const { tickets, shop } = buildTicketShop(levels)
  const reads = { all: 0, onReplicas: 0 }
  const result = await simulate(shop, {
    seeds,
    faults: ['replica-pause'],
    onTelemetry: (event) => {
      if (event.type === 'query.routed' && event.replica !== undefined) reads.onReplicas += 1
    },
    workload: async (w) => {
      const [office, visitor] = [w.client(tickets), w.client(tickets)]
      for (let n = 0; n < 2 * SEATS; n += 1) {
        if ((await office.sold({})) < SEATS) await office.sell({ id: `t${n}` })
        await Promise.all([1, 2, 3, 4].map(async () => visitor.poster({})))
        await w.sleep('200ms')
        reads.all += 5
      }
    },
    always: {
      [CHECK]: async ({ sql }) => (await sql('tickets')`select from ticket`).length <= SEATS,
    },
  })
  return { ...result, primaryShare: 1 - reads.onReplicas / reads.all }
}

test('reading the primary everywhere is correct, but replicas take none of the load', async () => {
  const { violations, primaryShare } = await simulateSale({ sold: 'primary', poster: 'primary' })

  assert.deepEqual(violations, [])
  assert.equal(primaryShare, 1)
})

test('eventual consistency everywhere sells more tickets than there are seats', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 5 }, (seeds) =>
    simulateSale({ sold: 'eventual', poster: 'eventual' }, seeds),
  )

  assert.equal(violations[0]?.check, CHECK)
  assert.ok(violations[0]?.faults.some((name) => name.startsWith('replica-pause:')))
})

test('a level for each query sells no extra ticket, and moves most reads to replicas', async () => {
  const { primaryShare, ...result } = await simulateSale({ sold: 'primary', poster: 'eventual' })

  assertProtected(result, ['replica-pause'])
  assert.ok(primaryShare < 0.5, `the primary served ${primaryShare} of the reads`)
})
