/**
 * A shop whose edge to the price service caches prices for one second.
 */
import { withPrepare } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Price = z.object({ cents: z.int() })

export const prices = contract('prices', {
  set: command({ input: Price, idempotencyKey: ({ cents }) => `${cents}` }),
  get: query({ input: z.object({}), output: Price }),
})

export const shop = contract('shop', {
  price: query({ input: z.object({}), output: z.object({ cents: z.int(), isOld: z.boolean() }) }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const pricesService = service(prices, database, {
  handlers: {
    set: async ({ tx, input }) => {
      await tx.query('update price set cents = greatest(cents, $1)', [input.cents])
    },
    get: async ({ tx }) => {
      const { rows } = await tx.query<{ cents: number }>('select cents from price')
      return { cents: rows[0]?.cents ?? 0 }
    },
  },
})

const toPrices = edge(prices, {
  only: 'all',
  deadline: '1s',
  ops: { get: { cache: { maxAge: '1s', staleWhileRevalidate: '1s' } } },
})

const shopService = service(shop, database, {
  uses: [toPrices],
  handlers: {
    price: withPrepare(
      async ({ call }) => call.outcome(toPrices.get, {}),
      ({ prepared }) => {
        if (prepared.kind === 'ok') return { cents: prepared.value.cents, isOld: prepared.degraded }
        throw new Error('the price is unavailable')
      },
    ),
  },
})

export const pricing = system('pricing', { services: [pricesService, shopService] })
