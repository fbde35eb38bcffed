import { service } from 'holdfast/services'
import { inventory } from './contract.ts'
import { database, findStock, returnStock, takeStock } from './database.ts'

export const inventoryService = service(inventory, database, {
  authorize: { stock: 'anyone' },
  // Each handler runs in one transaction, `tx`.
  handlers: {
    reserve: async ({ tx, input, refuse }) => {
      const product = await takeStock(tx, input.sku, input.quantity)
      if (product === undefined) return refuse.outOfStock({})
      return { totalCents: product.cents * input.quantity }
    },
    // Takes effect once, and only if `reserve` did.
    release: async ({ tx, input }) => {
      await returnStock(tx, input.sku, input.quantity)
    },
    stock: async ({ tx, input, refuse }) => (await findStock(tx, input.sku)) ?? refuse.notFound({}),
  },
})
