/**
 * A3: everything waits for one coordinator.
 *
 * Services should keep working when a central service stops. Three shops use a price list that
 * starts to fail. They either call it for every sale or read a local copy that its events update.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { buildMap } from '../../packages/dev/src/map/index.ts'
import { withPrepare, event, subscribe } from 'holdfast'
import {
  command,
  contract,
  edge,
  query,
  service,
  type Service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { simulateEach } from '../../packages/dev/src/sim/index.ts'
import { z } from 'zod'

const Price = z.object({ sku: z.string(), cents: z.int() })
const Sku = z.object({ sku: z.string() })
const Cents = z.object({ cents: z.int() })

const list = contract('list', {
  set: command({ input: Price, idempotencyKey: ({ sku }) => sku }),
  price: query({ input: Sku, output: Cents }),
  priced: event({ payload: Price, orderingKey: ({ sku }) => sku }),
})

const SHOPS = ['north', 'south', 'east'] as const

const tablesOf = (name: string) =>
  sql({ migrations: new URL(`./support/pricing/${name}/`, import.meta.url) })

const UPSERT_PRICE = `insert into price values ($1, $2) on conflict (sku) do update set cents = $2`

/** While this is true, every price query fails. Runs that use it must not overlap. */
let isStopped = false

const listService = service(list, tablesOf('list'), {
  handlers: {
    set: async ({ tx, input, emit }) => {
      await tx.query(UPSERT_PRICE, [input.sku, input.cents])
      emit.priced(input)
    },
    price: async ({ tx, input }) => {
      if (isStopped) throw new Error('the price list is down')
      return requireRow((await tx.query<PriceRow>(SELECT_PRICE, [input.sku])).rows)
    },
  },
})

type PriceRow = z.infer<typeof Cents>

const SELECT_PRICE = 'select cents from price where sku = $1'

function requireRow(rows: readonly PriceRow[]): PriceRow {
  const [found] = rows
  if (found === undefined) throw new Error('No price is stored for this SKU.')
  return found
}

function shopContract(name: string) {
  return contract(name, { sell: query({ input: Sku, output: Cents }) })
}

/** Builds a shop that calls the price list for every sale. */
function shopWithCall(name: string): Service {
  const prices = edge(list, { only: 'all', deadline: '1s' })
  return service(shopContract(name), tablesOf(name), {
    uses: [prices],
    handlers: {
      sell: withPrepare(
        async ({ input, call }) => call(prices.price, input),
        ({ prepared }) => prepared,
      ),
    },
  })
}

/** Builds a shop that stores a copy of the prices. */
function shopWithCopy(name: string): Service {
  return service(shopContract(name), tablesOf(name), {
    handlers: {
      sell: async ({ tx, input }) =>
        requireRow((await tx.query<PriceRow>(SELECT_PRICE, [input.sku])).rows),
    },
    subscriptions: [
      subscribe(list.priced, async ({ tx, event: { sku, cents } }) => {
        await tx.query(UPSERT_PRICE, [sku, cents])
      }),
    ],
  })
}

function buildMarket(shop: (name: string) => Service): System {
  return system('market', { services: [listService, ...SHOPS.map(shop)] })
}

/** Returns how many shops can sell before and after the price list stops. */
async function countSales(shop: (name: string) => Service): Promise<readonly [number, number]> {
  const sold: [number, number] = [0, 0]
  isStopped = false
  const results = await simulateEach(buildMarket(shop), {
    postgres: openPgliteMemory,
    seeds: 1,
    faults: [],
    allow: { errors: [{ operation: 'list.price', error: /the price list is down/ }] },
    workload: async (world) => {
      await world.client(list).set({ sku: 'plum', cents: 30 })
      await world.sleep('5s')
      for (const index of [0, 1] as const) {
        isStopped = index === 1
        for (const name of SHOPS) {
          const outcome = await world.client(shopContract(name)).sell.outcome({ sku: 'plum' })
          if (outcome.kind === 'ok' && outcome.value.cents === 30) sold[index] += 1
        }
      }
    },
  })
  assert.deepEqual(
    results.flatMap(({ violations }) => violations),
    [],
  )
  return sold
}

function findSinglePoints(shop: (name: string) => Service): readonly string[] {
  const { findings } = buildMap(buildMarket(shop))
  return findings
    .filter(({ code }) => code === 'single-point-of-failure')
    .map(({ location }) => location)
}

test('shops that call the price list for every sale cannot sell once it stops', async () => {
  assert.deepEqual(await countSales(shopWithCall), [3, 0])
})

test('the map reports the price list as a single point of failure', () => {
  assert.deepEqual(findSinglePoints(shopWithCall), ['list', 'db(list)'])
})

test('shops with a local copy keep selling, and the map reports no single point of failure', async () => {
  assert.deepEqual(await countSales(shopWithCopy), [3, 3])
  assert.deepEqual(findSinglePoints(shopWithCopy), [])
})
