/**
 * A system in which an order starts an event, two runs and a job, which all wait while `ledger` is down.
 * `test/golden/stored-work` contains its rows, so its declarations must stay compatible with them.
 */
import { event, type HandlerExecutor, job, subscribe, workflow } from 'holdfast'
import { command, contract, edge, service, sql, system, type System } from 'holdfast/services'
import { z } from 'zod'

const Order = z.object({ id: z.string() })

const orders = contract('orders', {
  place: command({ input: Order, idempotencyKey: ({ id }) => id, http: { route: 'POST /orders' } }),
  placed: event({ payload: Order, orderingKey: ({ id }) => id }),
})

const ledger = contract('ledger', {
  charge: command({ input: Order, idempotencyKey: 'from-caller' }),
  invoice: command({ input: Order, idempotencyKey: 'from-caller' }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const toLedger = edge(ledger, { deadline: '10s', only: ['charge', 'invoice'] })

function record(tx: HandlerExecutor, id: string, what: string): void {
  tx.defer('insert into effect values ($1)', [`${id} ${what}`])
}

const review = workflow(orders, database, {
  name: 'review',
  input: Order,
  id: ({ id }) => id,
  events: { shipped: Order },
  async run(w) {
    const shipped = await w.wait('shipment', 'shipped', { timeout: '30d' })
    if (shipped !== undefined)
      await w.transaction('review', ({ tx }) => record(tx, shipped.payload.id, 'reviewed'))
  },
})

const checkout = workflow(orders, database, {
  name: 'checkout',
  input: Order,
  id: ({ id }) => id,
  retry: { maxDelay: '1s' },
  async run(w, order) {
    await w.transaction('reserve', ({ tx }) => record(tx, order.id, 'reserved'))
    await w.call('charge', toLedger.charge, order, { pivot: true })
    await w.transaction('ship', async ({ tx, workflows }) => {
      record(tx, order.id, 'shipped')
      await workflows.send(review, order.id, 'shipped', order)
    })
  },
})

const invoice = job(orders, database, {
  name: 'invoice',
  input: Order,
  checkpoint: z.boolean(),
  async run({ input, checkpoint, transaction, call, complete, retryAfter }) {
    if (checkpoint !== true) {
      await transaction(({ tx, saveCheckpoint }) => {
        record(tx, input.id, 'drafted')
        return saveCheckpoint(true)
      })
    }
    try {
      await call(toLedger.invoice, input)
    } catch {
      return retryAfter('1s')
    }
    return complete(({ tx }) => record(tx, input.id, 'filed'))
  },
})

export const inFlight: System = system('shop', {
  services: [
    service(orders, database, {
      uses: [toLedger],
      workflows: [checkout, review],
      jobs: [invoice],
      authorize: { place: 'anyone' },
      handlers: {
        async place({ tx, input, emit, workflows, jobs }) {
          record(tx, input.id, 'placed')
          emit.placed(input)
          await workflows.start(checkout, input)
          await workflows.start(review, input)
          await jobs.enqueue(invoice, input)
        },
      },
    }),
    service(ledger, database, {
      subscriptions: [
        subscribe(orders.placed, ({ tx, event: { id } }) => record(tx, id, 'booked')),
      ],
      handlers: {
        charge: ({ tx, input }) => record(tx, input.id, 'charged'),
        invoice: ({ tx, input }) => record(tx, input.id, 'invoiced'),
      },
    }),
  ],
})
