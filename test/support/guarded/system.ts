/**
 * A fixture for `holdfast explain`: a shop that calls a service with a quota.
 */
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Item = z.object({ sku: z.string() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const stock = contract('stock', { look: query({ input: Item, output: Item }) })
const shop = contract('shop', { look: query({ input: Item, output: Item }) })

export const guarded = system('guarded', {
  services: [
    service(shop, database, {
      uses: [edge(stock, { deadline: '1s', ops: { look: { hedge: true } } })],
      handlers: { look: ({ input }) => input },
    }),
    service(stock, database, {
      quota: { perSecond: 20 },
      handlers: { look: ({ input }) => input },
    }),
  ],
})
