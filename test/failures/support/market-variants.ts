/**
 * The market example with two flawed checkouts. The other services are the real ones.
 */
import { workflow, withPrepare } from 'holdfast'
import { edge, type Service, service, type System, system } from 'holdfast/services'
import { inventory } from '../../../examples/market/inventory/contract.ts'
import { inventoryService } from '../../../examples/market/inventory/service.ts'
import { ledgerService } from '../../../examples/market/ledger/service.ts'
import { card, stock } from '../../../examples/market/orders/checkout.ts'
import { Order, orders } from '../../../examples/market/orders/contract.ts'
import { database } from '../../../examples/market/orders/database.ts'
import { paymentsService } from '../../../examples/market/payments/service.ts'
import { market } from '../../../examples/market/system.ts'
import { authenticate } from '../../../examples/market/user.ts'

const UNIT_CENTS = 9_900
const access = {
  authenticate,
  authorize: { place: 'authenticated', get: 'authenticated' },
} as const

function marketWith(ordersService: Service): System {
  return system('market', {
    services: [ordersService, inventoryService, paymentsService, ledgerService],
    external: market.external,
  })
}

/** The request's handler makes the calls, so its progress exists only in memory. */
export const inMemoryCheckout: System = marketWith(
  service(orders, database, {
    ...access,
    uses: [stock, card],
    handlers: {
      place: withPrepare(
        async ({ input, call }) => {
          const order = { ...input, orderId: crypto.randomUUID(), cents: UNIT_CENTS }
          await call(stock.reserve, order)
          const charge = await call(card.authorize, order)
          await call(stock.confirm, order)
          await call(card.capture, charge)
          return order
        },
        async ({ tx, prepared: { orderId, ...item } }) => {
          await tx
            .insertInto('orders')
            .values({ order_id: orderId, customer_id: 'ada', status: 'paid', ...item })
            .execute()
          return { orderId, status: 'pending' }
        },
      ),
      get: ({ input, refuse }) => refuse.unknownOrder(input),
    },
  }),
)

const holds = edge(inventory, { only: ['reserve', 'release'], deadline: '2s' })

const withoutConfirm = workflow(orders, database, {
  name: 'checkout',
  input: Order,
  id: (order) => order.orderId,
  retry: { maxDelay: '10s' },
  async run(w, order) {
    await w.call('reserve', holds.reserve, order, { compensate: holds.release })
    const { chargeId } = await w.call('authorize', card.authorize, order, { compensate: card.void })
    await w.call('capture', card.capture, { ...order, chargeId }, { pivot: true })
  },
})

/** A workflow that takes the money without checking that its reservation still exists. */
export const unconfirmedCheckout: System = marketWith(
  service(orders, database, {
    ...access,
    uses: [holds, card],
    workflows: [withoutConfirm],
    handlers: {
      place: async ({ input, workflows }) => {
        const orderId = crypto.randomUUID()
        await workflows.start(withoutConfirm, {
          ...input,
          orderId,
          cents: input.quantity * UNIT_CENTS,
        })
        return { orderId, status: 'pending' }
      },
      get: ({ input, refuse }) => refuse.unknownOrder(input),
    },
  }),
)
