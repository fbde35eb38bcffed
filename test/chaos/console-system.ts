/** Two services with a call, an event, a workflow, a schedule, a leader and an objective. */
import { event, HoldfastError, workflow, schedule, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'

const database = sql({ migrations: new URL('../dev/sim/audit/migrations/', import.meta.url) })
const Item = z.object({ id: z.string() })
const idempotencyKey = ({ id }: { id: string }): string => id

const stock = contract('stock', {
  take: command({ input: Item, idempotencyKey }),
  count: query({ input: Item, output: z.int() }),
})
const shop = contract('shop', {
  buy: command({ input: Item, idempotencyKey, http: { route: 'POST /buy' } }),
  start: command({ input: Item, idempotencyKey, http: { route: 'POST /start' } }),
  started: event({ payload: Item, orderingKey: idempotencyKey }),
})
const toStock = edge(stock, { only: 'all', deadline: '30s' })

/** The IDs for which the workflow's step or the subscriber succeeds although they start with `bad`. */
export const repaired = new Set<string>()

/** The IDs for which the subscriber's first attempt throws an error that is logged. */
export const failingOnce = new Set<string>()

const isBroken = (id: string): boolean => id.startsWith('bad') && !repaired.has(id)

const ship = workflow(shop, database, {
  name: 'ship',
  input: Item,
  id: idempotencyKey,
  deadline: '7d',
  async run(w, { id }) {
    await w.transaction('pack', () => {
      if (isBroken(id)) throw new Error('out of boxes')
    })
    await w.sleep('wait', '3d')
  },
})

const shopService = service(shop, database, {
  uses: [toStock],
  workflows: [ship],
  authorize: { buy: 'anyone', start: 'anyone' },
  objectives: { buy: { availability: 0.999 } },
  handlers: {
    buy: withPrepare(
      async ({ input, call }) => call(toStock.take, input),
      ({ log }) => log.info('bought'),
    ),
    start: async ({ input, emit, workflows }) => {
      emit.started(input)
      await workflows.start(ship, input)
    },
  },
})

const stockService = service(stock, database, {
  handlers: { take: () => {}, count: () => 1 },
  subscriptions: [
    subscribe(shop.started, ({ event: { id } }) => {
      if (failingOnce.delete(id)) throw new TypeError('the box has no size')
      // Only this code makes a dead letter at once.
      if (isBroken(id))
        throw new HoldfastError('HF_EVENT_EXPIRED', { detail: `no ${id.split('-')[1]}` })
    }),
  ],
  schedules: [schedule({ name: 'yearly', cron: '0 3 1 1 *', run: () => {} })],
  leaders: [leader('sweep', { every: '12h' }, () => {})],
})

export const store = system('store', { services: [shopService, stockService] })
