/** `orders` calls `stockLevels` and sends it events. The second name is not a DNS label. */
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Order = z.object({ id: z.string() })

const orders = contract('orders', {
  place: command({
    input: Order,
    output: z.object({ shipped: z.int() }),
    idempotencyKey: (order) => order.id,
    idempotencyScope: 'service',
    http: { route: 'POST /orders' },
  }),
  placed: event({ payload: Order }),
})

const stock = contract('stockLevels', { count: query({ input: z.object({}), output: z.int() }) })
const stockEdge = edge(stock, { only: ['count'], deadline: '20s' })

const ordersService = service(orders, sql({ migrations: new URL('./orders/', import.meta.url) }), {
  uses: [stockEdge],
  authorize: { place: 'anyone' },
  handlers: {
    place: withPrepare(
      async ({ call }) => call(stockEdge.count, {}),
      async ({ tx, input, emit, prepared }) => {
        await tx.query('insert into orders (id) values ($1)', [input.id])
        emit.placed(input)
        return { shipped: prepared }
      },
    ),
  },
})

const stockService = service(stock, sql({ migrations: new URL('./stock/', import.meta.url) }), {
  handlers: { count: async ({ tx }) => (await tx.query('select from shipments')).rows.length },
  subscriptions: [
    subscribe(orders.placed, async ({ tx, event: { id } }) => {
      await tx.query('insert into shipments (id) values ($1)', [id])
    }),
  ],
})

export const shop = system('shop', { services: [stockService, ordersService] })
