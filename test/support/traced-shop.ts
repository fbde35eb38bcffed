/**
 * A system with every kind of handler. Each one logs a line that names its kind.
 */
import { event, workflow, schedule, subscribe, subscribeBatch, withPrepare } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  query,
  service,
  sql,
  system,
} from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'

const database = sql({ migrations: new URL('../dev/sim/bank/migrations/', import.meta.url) })
const Item = z.object({ id: z.string() })
const change = () => command({ input: Item, idempotencyKey: 'from-caller' })

/** The contract of the service that the others depend on. */
export const stock = contract('stock', {
  take: change(),
  giveBack: compensation('take'),
  count: query({ input: Item, output: z.int() }),
})

/** The contract of the service that clients call. */
export const shop = contract('shop', {
  place: command({ input: Item, idempotencyKey: 'from-caller', http: { route: 'POST /place' } }),
  placed: event({ payload: Item, orderingKey: ({ id }) => id }),
  shipped: event({ payload: Item, orderingKey: ({ id }) => id }),
})

const toStock = edge(stock, { only: 'all', deadline: '2s' })

/** Waits for a day, and is then compensated if the ID starts with `bad`. */
const ship = workflow(shop, database, {
  name: 'ship',
  input: Item,
  id: ({ id }) => id,
  deadline: '7d',
  async run(w, item) {
    await w.call('take', toStock.take, item, { compensate: toStock.giveBack })
    await w.sleep('wait', '1d')
    await w.transaction('finish', ({ emit, log }) => {
      log.info('workflow step')
      if (item.id.startsWith('bad')) w.abort('bad')
      emit.shipped(item)
    })
  },
})

const shopService = service(shop, database, {
  uses: [toStock],
  workflows: [ship],
  authorize: { place: 'anyone' },
  handlers: {
    place: withPrepare(
      async ({ input, call, log }) => {
        log.info('prepare')
        await call(toStock.count, input)
      },
      async ({ tx, input, emit, workflows, log }) => {
        await tx.query(`select $1::text, 'private literal'`, ['private parameter'])
        log.info('command', { id: input.id })
        emit.placed(input)
        await workflows.start(ship, input)
      },
    ),
  },
})

const stockService = service(stock, database, {
  handlers: {
    take: () => {},
    giveBack: () => {},
    count: ({ log }) => {
      log.info('query')
      return 1
    },
  },
  subscriptions: [
    subscribeBatch(shop.placed, ({ log }) => log.info('batch')),
    subscribe(shop.shipped, ({ log }) => log.info('subscription')),
  ],
  schedules: [
    schedule({ name: 'daily', cron: '0 3 * * *', run: ({ log }) => log.info('schedule') }),
  ],
  leaders: [leader('sweep', { every: '12h' }, ({ log }) => log.info('leader'))],
})

/** The system. */
export const tracedShop = system('traced', { services: [shopService, stockService] })
