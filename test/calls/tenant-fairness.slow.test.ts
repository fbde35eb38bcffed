/** Tenants share the slots of an edge, however slow one tenant's calls are. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { workflow, withPrepare } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const options = { principal: z.object({ id: z.string(), tenant: z.string() }) }
const Id = z.object({ id: z.string() })
const database = sql()
const orders = contract(
  'orders',
  { start: command({ input: Id }), buy: query({ input: Id, output: z.int() }) },
  options,
)
const prices = contract('prices', { quote: query({ input: Id, output: z.int() }) }, options)
const toPrices = edge(prices, { deadline: '10s', concurrency: 10 })

const slow = workflow(orders, database, {
  name: 'slow',
  input: Id,
  id: ({ id }) => id,
  run: (w) => w.call('quote', toPrices.quote, { id: 'slow' }),
})

const shop = system('shop', {
  services: [
    service(orders, database, {
      uses: [toPrices],
      workflows: [slow],
      handlers: {
        start: async ({ workflows, input }) => void (await workflows.start(slow, input)),
        buy: withPrepare(
          ({ call, input }) => call(toPrices.quote, input),
          ({ prepared }) => prepared,
        ),
      },
    }),
    service(prices, database, {
      handlers: {
        quote: withPrepare(
          ({ input }) => sleep(input.id === 'slow' ? 3_000 : 0),
          () => 1,
        ),
      },
    }),
  ],
})

test("one tenant's workflows leave slots of an edge for the others", async () => {
  const outcomes = new Set<string>()

  const { violations } = await simulate(shop, {
    seeds: 1,
    faults: [],
    workload: async (w) => {
      const clientOf = (tenant: string) => w.client(orders, { principal: { id: 'ada', tenant } })
      for (let n = 0; n < 12; n += 1) await clientOf('evil').start({ id: `s${n}` })
      for (let n = 0; n < 5; n += 1) {
        await w.sleep('200ms')
        outcomes.add((await clientOf('acme').buy.outcome({ id: 'quick' })).kind)
      }
    },
  })

  assert.deepEqual([violations, [...outcomes]], [[], ['ok']])
})
