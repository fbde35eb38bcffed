/**
 * Exports one value of each kind with an inferred type. `npm run test:package` compiles this file with
 * `--declaration` against the packed packages, which fails if they do not export a type that it needs.
 */
import {
  configuration,
  dependency,
  event,
  job,
  replace,
  schedule,
  startWorker,
  subscribe,
  subscribeBatch,
  unchecked,
  withPrepare,
  workflow,
} from 'holdfast'
import {
  client as declareClient,
  command,
  compensation,
  contract,
  createClient,
  edge,
  external,
  query,
  service,
  sql,
  system,
  topic,
} from 'holdfast/services'
import { foreignService } from 'holdfast/auth'
import { projection, stream, streamHistory } from 'holdfast/event-sourcing'
import { rawRoute } from 'holdfast/http'
import { leader } from 'holdfast/leaders'
import { wrap, wrapFetch } from 'holdfast/calls'
import { reconcile, recordsQuery } from 'holdfast/reconciliation'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Item = z.object({ id: z.string() })

export const add = command({ input: Item, refuses: { full: Item }, idempotencyKey: ({ id }) => id })
export const clear = command({ input: Item, output: Item })
export const find = query({ input: Item, output: unchecked<{ id: string }>() })
export const added = event({ payload: Item, orderingKey: ({ id }) => id })
export const stock = contract('stock', { add, clear, find, added })
export const { add: addOperation, added: addedEvent } = stock

export const toStock = edge(stock, { only: 'all', deadline: '1s' })
export const { add: addCall } = toStock

export const database = sql({ migrations: new URL('./migrations', import.meta.url) })
export const handler = withPrepare(
  async () => 1,
  async () => undefined,
)
export const subscription = subscribe(stock.added, async () => undefined)
export const batchSubscription = subscribeBatch(stock.added, async () => undefined)
export const shop = service(contract('shop', {}), database, { uses: [toStock], handlers: {} })
export const externalStock = external(stock)
export const everything = system('shop', { services: [shop], external: [externalStock] })

export const undo = compensation('add')
export const invoiced = topic('billing.invoices', { payload: Item, messageId: 'ce_id' })
export const support = declareClient('support', { uses: [toStock] })
export const settings = configuration('shop', z.object({ FEE: z.string() }))
export const mailer = dependency('mailer', () => ({ from: 'shop' }))
export const fakeMailer = replace(mailer, () => ({ from: 'test' }))

export const welcome = job({ name: 'welcome', input: Item, run() {} })
export const checkout = workflow(stock, database, {
  name: 'checkout',
  input: Item,
  id: ({ id }) => id,
  run: async (w, item) => w.call('find', toStock.find, item),
})
// These members come from `declare module`, whose paths must resolve in the package too.
export const audit = job(stock, database, {
  name: 'audit',
  input: Item,
  async run({ input, call, transaction }) {
    await call(toStock.find, input)
    await transaction(({ push, streams, projections }) => [push, streams, projections])
  },
})
export const report = schedule({ name: 'report', cron: '@daily', run: () => {} })
export const worker = await startWorker({ jobs: [welcome] })
export const enqueued = await worker.jobs.enqueue(welcome, { id: 'a' })
export const started = await worker.workflows.start(checkout, { id: 'a' })

export const foreign = foreignService(contract('mailer', {}), { language: 'Python' })
export const route = rawRoute('/api/auth/*')
export const sweeper = leader('sweeper', { every: '1s' }, () => {})
export const items = stream('items', {
  events: [stock.added],
  initial: () => 0,
  evolve: (count) => count + 1,
})
export const counts = projection('counts', { streams: [items], tables: ['count'], apply() {} })
export const ledger = contract('ledger', { records: recordsQuery(), history: streamHistory() })
export const toLedger = edge(ledger, { only: 'all', deadline: '1s' })
export const sales = reconcile('sales', {
  expected: toLedger.records,
  actual: toLedger.records,
  every: '10m',
  grace: '5m',
})
export const shards = sharded(database, { tables: { carts: 'customer_id' } })

export const wrapped = wrap(toStock, { clear: async (input) => input })
export const wrappedFetch = wrapFetch('stock', { deadline: '1s' })
export const client = createClient({ urls: { stock: 'http://localhost:4000' } })
