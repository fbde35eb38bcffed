/** The subjects of `drain-ordered`: the same writes as ordered jobs, as ordered batches and as ordered events. */
import { connect, event, events, job, type SqlExecutor, startWorker, subscribe } from 'holdfast'
import { z } from 'zod'
import type { Library, OnStarted, Payload, Producer, Settings } from './library.ts'

const producer = connect({ environment: {} })

const Input = z.object({ orderId: z.string(), sentMs: z.number(), key: z.string() })
const key = (input: z.infer<typeof Input>): string => input.key
const orders = events('orders', { placed: event({ payload: Input, orderingKey: key }) })

const UNFINISHED = {
  jobs: "select from hf.job where status <> 'completed' limit 1",
  events: 'select from hf.outbox union all select from hf.waiting_event limit 1',
}

function declare({ subject }: Settings, onStarted: OnStarted) {
  const ship = async (tx: SqlExecutor, inputs: readonly Payload[]): Promise<void> => {
    for (const input of inputs) void onStarted(input)
    const ids = inputs.map(({ orderId }) => orderId)
    await tx.query('insert into shipments select unnest($1::text[])', [ids])
  }
  const options = { name: 'ship', input: Input, key, ordered: true }
  const declared = subject.endsWith('batches')
    ? job({
        ...options,
        batch: {
          run: ({ items, complete }) =>
            complete(({ tx }) =>
              ship(
                tx,
                items.map(({ input }) => input),
              ),
            ),
        },
      })
    : job({ ...options, run: ({ input, complete }) => complete(({ tx }) => ship(tx, [input])) })
  const subscription = subscribe(orders.placed, (context) => ship(context.tx, [context.event]), {
    subscriber: 'shipping',
  })
  const usesEvents = subject.endsWith('events')
  return {
    declared,
    usesEvents,
    work: usesEvents ? { subscriptions: [subscription] } : { jobs: [declared] },
  }
}

/** The subjects whose name begins with `ordered`. They have the default settings. */
export const ordered: Library = {
  async startProducer(settings, direct) {
    const { declared, usesEvents, work } = declare(settings, () => undefined)
    const migrator = await startWorker({
      ...work,
      environment: { DATABASE_URL: settings.directUrl },
    })
    await migrator.drain()
    const enqueueMany: Producer['enqueueMany'] = async (client, _type, payloads) => {
      const inputs = payloads.map((each, index) => ({
        ...each,
        key: `k${index % (settings.keys ?? 1)}`,
      }))
      const tx = producer.in(client)
      if (usesEvents) for (const input of inputs) await tx.emit(orders.placed, input)
      else
        await tx.jobs.enqueueMany(
          declared,
          inputs.map((input) => ({ input })),
        )
    }
    return {
      isTransactional: true,
      enqueue: (client, type, payload) => enqueueMany(client, type, [payload]),
      enqueueMany,
      hasUnfinished: async () =>
        (await direct.query(UNFINISHED[usesEvents ? 'events' : 'jobs'])).rowCount === 1,
      deleteFinished: () => direct.query(`delete from hf.${usesEvents ? 'inbox' : 'job'}`),
    }
  },

  startWorker: (settings, onStarted) =>
    startWorker({
      ...declare(settings, onStarted).work,
      environment: { NODE_ENV: 'production', DATABASE_URL: settings.url },
    }),
}
