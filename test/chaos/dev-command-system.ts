/** Two services with one configuration each, public routes and a business error. */
import { configuration, withPrepare } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Empty = z.object({})
const cards = contract('cards', {
  charge: query({ input: Empty, output: z.null(), refuses: { declined: Empty } }),
})
const shop = contract('shop', {
  buy: command({
    input: Empty,
    refuses: { unpaid: Empty },
    idempotencyKey: () => 'only',
    http: { route: 'POST /buy', errorStatus: { unpaid: 402 } },
  }),
  settings: query({ input: Empty, output: z.string(), http: { route: 'GET /settings' } }),
  stock: query({ input: Empty, output: z.null(), http: { route: 'GET /stock' } }),
})

const fees = configuration('fees', z.object({ SHOP_FEE: z.coerce.number(), SHOP_NAME: z.string() }))
const provider = configuration('provider', z.object({ CARDS_URL: z.url() }))
const database = sql({ migrations: new URL('../dev/sim/audit/migrations/', import.meta.url) })
const pay = edge(cards, { deadline: '30s' })

const shopService = service(shop, database, {
  uses: [pay],
  dependencies: [fees],
  authorize: { buy: 'anyone', settings: 'anyone', stock: 'anyone' },
  handlers: {
    buy: withPrepare(
      async ({ call }) => call.outcome(pay.charge, {}),
      ({ refuse }) => refuse.unpaid({}),
    ),
    settings: ({ use }) => `${use(fees).SHOP_NAME} ${use(fees).SHOP_FEE}`,
    stock: ({ log }) => {
      log.info('counted', { rows: 3, pin: 1234 })
      throw new Error('no shelf')
    },
  },
})
const cardsService = service(cards, database, {
  dependencies: [provider],
  handlers: { charge: ({ refuse }) => refuse.declined({}) },
})

export const store = system('store', { services: [shopService, cardsService] })
