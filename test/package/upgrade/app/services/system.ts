/** Two services that exchange calls and events. */
import { event, job, subscribe, withPrepare, workflow } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { everySlot, isVendorUp, PATIENT, release, send, write } from '../effects.ts'

const Order = z.object({ order: z.string() })
const Entry = Order.extend({ what: z.string() })

const orders = contract('orders', {
  place: command({
    input: Order,
    output: z.object({ number: z.int() }),
    idempotencyKey: 'from-caller',
    // 0.4 rejects what later versions require.
    ...(release === 'current' && { idempotencyScope: 'service' }),
    http: { route: 'POST /orders' },
  }),
  changed: event({ payload: Entry, orderingKey: ({ order }) => order }),
  noted: event({ payload: Entry }),
})

const ledger = contract('ledger', {
  book: command({ input: Entry, output: Entry, idempotencyKey: 'from-caller' }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const toLedger = edge(ledger, { deadline: '20s', only: ['book'] })

/** Hangs after its call has committed, so its next attempt must get the stored response. */
const invoice = job(orders, database, {
  name: 'invoice',
  input: Order,
  async run({ input: { order }, idempotencyKey, call, complete }) {
    const { what } = await call(toLedger.book, { order, what: 'fee' })
    await send(order, 'invoice', idempotencyKey, 'hang')
    return complete(({ tx }) => write(tx, order, `invoice: ${what}`))
  },
})

/** Compensates a call that it has made before the vendor recovered. */
const checkout = workflow(orders, database, {
  name: 'checkout',
  input: Order,
  id: ({ order }) => order,
  retry: PATIENT,
  async run(w, { order }) {
    const input = ({ output }) => ({ order, what: `undo ${output.what}` })
    const compensate = { call: toLedger.book, input }
    await w.call('charge', toLedger.book, { order, what: 'charge' }, { compensate })
    await w.step('review', (step) => send(order, 'review', step.idempotencyKey, 'error'))
    w.abort('declined')
  },
})

const receive = withPrepare(
  async ({ event: { order, what } }) => {
    // Nothing but its ordering key holds back the blocked event.
    if (what !== 'blocked event' && !(await isVendorUp(order)))
      throw new Error('The vendor is down.')
  },
  ({ tx, event: { order, what } }) => write(tx, order, what),
)

export const shop = system('shop', {
  services: [
    service(orders, database, {
      uses: [toLedger],
      jobs: [invoice],
      workflows: [checkout],
      schedules: [everySlot('service')],
      authorize: { place: 'anyone' },
      handlers: {
        async place({ tx, input: { order }, emit, jobs, workflows }) {
          await write(tx, order, 'placed')
          emit.changed({ order, what: 'retrying event' })
          emit.changed({ order, what: 'blocked event' })
          emit.noted({ order, what: 'dead letter' })
          emit.noted({ order, what: 'delayed event' }, { delay: '1d' })
          await jobs.enqueue(invoice, { order })
          await workflows.start(checkout, { order })
          return (await tx.query('insert into receipt default values returning number')).rows[0]
        },
      },
    }),
    service(ledger, database, {
      subscriptions: [
        subscribe(orders.changed, receive, { retry: PATIENT }),
        subscribe(orders.noted, receive, { retry: { maxAttempts: 1 } }),
      ],
      handlers: {
        async book({ tx, input }) {
          await write(tx, input.order, input.what)
          return input
        },
      },
    }),
  ],
})
