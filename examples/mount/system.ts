/**
 * A service that is added to an existing application. It uses the application's users and prices.
 */
import { withPrepare } from 'holdfast'
import { command, contract, query, service, sql, type System, system } from 'holdfast/services'
import { applicationUser } from 'holdfast/auth'
import { z } from 'zod'
import { Prices } from './application.ts'

const Order = z.object({ id: z.string(), cents: z.int(), paid: z.boolean() })

const orders = contract(
  'orders',
  {
    place: command({
      input: z.object({ id: z.string().max(200), sku: z.string() }),
      output: z.object({ cents: z.int() }),
      idempotencyKey: (order) => order.id,
      idempotencyScope: 'principal',
      http: { route: 'POST /orders', form: true },
    }),
    get: query({
      input: z.object({ id: z.string() }),
      output: Order,
      refuses: { notFound: z.object({}) },
      http: { route: 'GET /orders/:id' },
    }),
    paid: command({
      input: z.object({ orderId: z.string() }),
      idempotencyKey: (payment) => payment.orderId,
      http: { route: 'POST /webhooks/paid', webhook: { scheme: 'github' } },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export function createShop(prices: Prices): System {
  const ordersService = service(orders, database, {
    authenticate: applicationUser({ cookie: 'session' }),
    authorize: { place: 'authenticated', get: 'authenticated', paid: 'anyone' },
    handlers: {
      place: withPrepare(
        async ({ input }) => prices.centsOf(input.sku),
        async ({ tx, input, principal, prepared: cents, response }) => {
          const insert = 'insert into orders (id, customer, cents) values ($1, $2, $3)'
          await tx.query(insert, [input.id, principal?.id, cents])
          response.setCookie('lastOrder', input.id)
          return { cents }
        },
      ),
      get: async ({ tx, input, principal, refuse }) => {
        const select = 'select id, cents, paid from orders where id = $1 and customer = $2'
        const { rows } = await tx.query<z.infer<typeof Order>>(select, [input.id, principal?.id])
        return rows[0] ?? refuse.notFound({})
      },
      paid: async ({ tx, input }) => {
        await tx.query('update orders set paid = true where id = $1', [input.orderId])
      },
    },
  })
  return system('shop', { services: [ordersService] })
}

/** The system that the `holdfast` command loads, for example to migrate it. */
export const shop = createShop(new Prices())
