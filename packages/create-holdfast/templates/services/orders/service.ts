import { service } from 'holdfast/services'
import { checkout, toInventory, toPayments } from './checkout.ts'
import { orders } from './contract.ts'
import { database, findOrder, insertOrder } from './database.ts'

export const ordersService = service(orders, database, {
  uses: [toInventory, toPayments],
  workflows: [checkout],
  // These routes need no login. Add one before you deploy: see the README.
  authorize: { place: 'anyone', get: 'anyone' },
  handlers: {
    // The order, the workflow and the response commit together, or not at all.
    place: async ({ tx, input, workflows }) => {
      await insertOrder(tx, input)
      await workflows.start(checkout, input)
      return { status: 'pending' }
    },
    get: async ({ tx, input, refuse }) =>
      (await findOrder(tx, input.orderId)) ?? refuse.notFound({}),
  },
})
