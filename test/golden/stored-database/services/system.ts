/** The recorded work of two services. Its names, steps and effects must stay as they are. */
import {
  event,
  type HandlerExecutor,
  job,
  schedule,
  subscribe,
  withPrepare,
  workflow,
} from 'holdfast'
import { command, contract, edge, service, sql, system, type System } from 'holdfast/services'
import { z } from 'zod'
import { failIfRecording, hangIfRecording, Payload, payload, write } from '../effects.ts'

const Receipt = z.object({ number: z.int(), order: Payload })

const orders = contract('orders', {
  place: command({
    input: Payload,
    output: Receipt,
    idempotencyKey: 'from-caller',
    idempotencyScope: 'service',
    http: { route: 'POST /orders' },
  }),
  placed: event({ payload: Payload, orderingKey: () => 'all' }),
  reminded: event({ payload: Payload }),
})

const ledger = contract('ledger', {
  charge: command({ input: Payload, output: Receipt, idempotencyKey: 'from-caller' }),
  refund: command({ input: Payload, idempotencyKey: 'from-caller' }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const toLedger = edge(ledger, { deadline: '20s', only: ['charge', 'refund'] })

/** A handler that runs again returns another number than its stored response has. */
async function nextNumber(tx: HandlerExecutor): Promise<number> {
  const { rows } = await tx.query<{ number: number }>(
    'insert into receipt default values returning number',
  )
  return Number(rows[0]?.number)
}

/** Crashes after its call has committed, so its next attempt must get the stored response. */
const invoice = job(orders, database, {
  name: 'invoice',
  input: Payload,
  async run({ input, call, complete }) {
    const receipt = await call(toLedger.charge, { ...input, id: 'invoice' })
    await hangIfRecording()
    return complete(({ tx }) => write(tx, 'invoice: completed', receipt))
  },
})

/** Is recorded while it sleeps, and then compensates a call that the recorded version made. */
const checkout = workflow(orders, database, {
  name: 'checkout',
  input: Payload,
  id: ({ id }) => id,
  async run(w, order) {
    await w.call('charge', toLedger.charge, order, {
      compensate: { call: toLedger.refund, input: ({ output }) => output.order },
    })
    await w.sleep('pause', '1h')
    w.abort('expired')
  },
  onCompensated: ({ tx }) => write(tx, 'checkout: compensated'),
})

export const shop: System = system('shop', {
  services: [
    service(orders, database, {
      uses: [toLedger],
      jobs: [invoice],
      workflows: [checkout],
      schedules: [
        // Only the slot that the test backfills has an effect, because the others depend on today's date.
        schedule({
          name: 'fees',
          cron: '0 0 1 1 *',
          run: withPrepare(
            async ({ call, scheduledAt }) => {
              if (scheduledAt.getUTCFullYear() === 2020)
                await call(toLedger.charge, payload('fees'))
            },
            () => {},
          ),
        }),
      ],
      authorize: { place: 'anyone' },
      handlers: {
        async place({ tx, input, emit, jobs, workflows }) {
          write(tx, 'order: placed')
          emit.placed({ ...input, id: 'dead letter' })
          emit.placed(payload('blocked'))
          emit.reminded({ ...input, id: 'retrying' })
          emit.reminded({ ...input, id: 'delayed' }, { delay: '1h' })
          await jobs.enqueue(invoice, input)
          await workflows.start(checkout, input)
          return { number: await nextNumber(tx), order: input }
        },
      },
    }),
    service(ledger, database, {
      subscriptions: [
        subscribe(orders.placed, book, { retry: { maxAttempts: 1 } }),
        subscribe(orders.reminded, book, { retry: ['1h'] }),
      ],
      handlers: {
        async charge({ tx, input, idempotencyKey }) {
          write(tx, `ledger ${input.id}: charged`, idempotencyKey)
          return { number: await nextNumber(tx), order: input }
        },
        refund: ({ tx, input, idempotencyKey }) =>
          write(tx, `ledger ${input.id}: refunded`, idempotencyKey, input),
      },
    }),
  ],
})

function book(received: { tx: HandlerExecutor; id: string; event: { id: string } }): void {
  failIfRecording()
  write(received.tx, `event ${received.event.id}: booked`, received.id, received.event)
}
