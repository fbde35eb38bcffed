/**
 * The market with a `receipts` service, which adds what the console's tests need and the market
 * lacks: dead letters, a projection that fails, and a log line with text from the request.
 */
import { event, HoldfastError, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { z } from 'zod'
import { orders } from '../../../../examples/market/orders/contract.ts'
import { market } from '../../../../examples/market/system.ts'

const receipts = contract('receipts', {
  addTemplate: command({
    input: z.object({ sku: z.string() }),
    output: z.object({ sku: z.string() }),
    idempotencyKey: ({ sku }) => sku,
    idempotencyScope: 'service',
    http: { route: 'POST /templates' },
  }),
  added: event({ payload: z.object({ sku: z.string() }), orderingKey: ({ sku }) => sku }),
})

const template = stream('template', { events: [receipts.added], initial: () => 0, evolve: () => 1 })

const catalog = (version: number) =>
  projection('catalog', {
    streams: [template],
    tables: [`catalog_v${version}`],
    version,
    apply: async ({ tx, events }) => {
      for (const { data } of events)
        await tx.query(`insert into catalog_v${version} values ($1)`, [data.sku])
    },
  })

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const receiptsService = service(receipts, database, {
  authorize: { addTemplate: 'anyone' },
  streams: [template],
  projections: [catalog(1), catalog(2)],
  handlers: {
    addTemplate: async ({ tx, streams, input, log }) => {
      if (input.sku === 'bug') throw new TypeError('the template has no title')
      await tx.query('insert into templates values ($1)', [input.sku])
      await streams.append(
        template,
        input.sku,
        { type: 'added', data: input },
        { expectedVersion: 0 },
      )
      log.info(`added a template for ${input.sku}`, { sku: input.sku })
      return input
    },
  },
  subscriptions: [
    // There is no template for pears or plums until a test adds one.
    subscribe(orders.paid, async ({ tx, event: { orderId, sku, cents }, log }) => {
      const { rows } = await tx.query('select 1 from templates where sku = $1', [sku])
      if (rows.length > 0) return log.info('receipt sent', { orderId, sku, cents })
      // Only this code makes a dead letter at once. Any other needs a day of retries.
      throw new HoldfastError('HF_EVENT_EXPIRED', { detail: `there is no <template> for ${sku}` })
    }),
  ],
})

export const marketWithReceipts = system('market', {
  services: [...market.services, receiptsService],
  external: market.external,
})
