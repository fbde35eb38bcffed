import { subscribe, workflow } from 'holdfast'
import { edge, service, sql } from 'holdfast/services'
import { shelves } from '../kiosk/contract.ts'
import { loyalty } from '../loyalty/contract.ts'
import { Order, orders } from './contract.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

// Nothing here depends on the language of `loyalty`.
const toLoyalty = edge(loyalty, { only: ['redeem', 'refund'], deadline: '5s' })

const checkout = workflow(orders, database, {
  name: 'checkout',
  input: Order,
  id: (order) => order.orderId,
  async run(w, { orderId, customer, points, sku }) {
    await w.call(
      'redeem',
      toLoyalty.redeem,
      { orderId, customer, points },
      { compensate: toLoyalty.refund },
    )
    await w.transaction(
      'takeStock',
      async ({ tx, emit }) => {
        const { rowCount } = await tx.query(
          'update stock set available = available - 1 where sku = $1 and available > 0',
          [sku],
        )
        if (rowCount === 0) w.abort('soldOut')
        emit.settled({ orderId, customer, status: 'confirmed' })
      },
      { pivot: true },
    )
  },
  onCompensated: ({ input: { orderId, customer }, emit }) => {
    emit.settled({ orderId, customer, status: 'canceled' })
  },
})

export const ordersService = service(orders, database, {
  uses: [toLoyalty],
  workflows: [checkout],
  subscriptions: [
    subscribe(shelves.restocked, async ({ tx, event }) => {
      await tx.query(
        'insert into stock values ($1, $2) on conflict (sku) do update set available = stock.available + $2',
        [event.sku, event.count],
      )
    }),
  ],
  handlers: {
    place: async ({ input, workflows }) => {
      await workflows.start(checkout, input)
    },
  },
})
