/**
 * Two versions of the orders service that each write a row with Kysely and notify the warehouse.
 *
 * `sendBeforeCommit` calls the warehouse inside the transaction. `withOutbox` writes the message to
 * the outbox in the same transaction.
 */
import { service, system, type System } from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import { orders, ordersTables, buildWarehouse, sendToWarehouse } from './shop.ts'

interface Tables {
  readonly line: { readonly order_id: string; readonly n: number }
}

const database = kysely<Tables>({ migrations: ordersTables })

const ordersWithDirectCall = service(orders, database, {
  handlers: {
    add: async ({ tx, input }) => {
      await tx.insertInto('line').values({ order_id: input.orderId, n: input.n }).execute()
      if (!(await sendToWarehouse(JSON.stringify(input))))
        throw new Error('the warehouse call failed')
    },
  },
})

const ordersWithOutbox = service(orders, database, {
  handlers: {
    add: async ({ tx, input, emit }) => {
      await tx.insertInto('line').values({ order_id: input.orderId, n: input.n }).execute()
      emit.added(input)
    },
  },
})

/** The message is sent before the commit. */
export const sendBeforeCommit: System = system('shop', {
  services: [ordersWithDirectCall, buildWarehouse('calls')],
})

/** The message is committed together with the row. */
export const withOutbox: System = system('shop', {
  services: [ordersWithOutbox, buildWarehouse('events')],
})
