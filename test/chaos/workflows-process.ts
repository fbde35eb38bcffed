/**
 * An instance of `workflows.system.test.ts`. Its argument is the release. It logs the calls of its SDK to the file `SDK_LOG`.
 */
import { appendFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type HandlerExecutor, workflow } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  serve,
  type Service,
  service,
  sql,
  system,
} from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Order = z.object({ customer: z.string(), number: z.int() })

type Order = z.infer<typeof Order>

/** The last digit of an order's number decides what happens to it. The other orders complete. */
export const DIGITS = { soldOut: 1, declined: 2, canceledAtOnce: 3, canceledLater: 4, raced: 5 }

const orders = contract('orders', {
  change: command({
    input: z.object({
      action: z.enum(['start', 'approve', 'cancel']),
      customer: z.string(),
      numbers: z.array(z.int()),
    }),
    output: z.array(z.string()),
    idempotencyKey: ({ action, numbers }) => `${action} ${numbers.join()}`,
    idempotencyScope: 'service',
    http: { route: 'POST /orders' },
  }),
})

const refusable = {
  input: Order,
  idempotencyKey: 'from-caller',
  refuses: { no: z.null() },
} as const
const bank = contract('bank', {
  reserve: command(refusable),
  release: compensation('reserve'),
  charge: command(refusable),
})

const plain = sql({ migrations: new URL('./workflows-migrations/', import.meta.url) })
const database = sharded(plain, { tables: { effect: 'customer' }, buckets: 8, shards: ['a', 'b'] })
const toBank = edge(bank, { deadline: '5s', only: ['reserve', 'release', 'charge'] })

function record(tx: HandlerExecutor, { customer, number }: Order, what: string): void {
  tx.defer('insert into effect (customer, number, what) values ($1, $2, $3)', [
    customer,
    number,
    what,
  ])
}

let sdkCalls = 0

/** Tells the test while it is in progress, so that a fault can interrupt it. */
async function callSdk({ number }: Order, what: string, key: string): Promise<void> {
  appendFileSync(process.env['SDK_LOG'] ?? '', `${number} ${what} ${key}\n`)
  // A run that is canceled compensates an interrupted step instead of repeating it, so it triggers no fault.
  if (Object.values(DIGITS).includes(number % 10)) return sleep(100)
  process.send?.(what)
  // A busy machine can be late with the fault that the first call triggers.
  await sleep((sdkCalls += 1) === 1 ? 2_000 : 100)
}

/** Release 2 adds the step `insure`. */
export function declareOrders(release: number): Service {
  const checkout = workflow(orders, database, {
    name: 'checkout',
    input: Order,
    id: ({ number }) => String(number),
    shardBy: ({ input }) => input.customer,
    events: { approved: z.null() },
    retry: { maxDelay: '2s' },
    async run(w, order) {
      const write = (what: string, undone: string) =>
        w.transaction(what, ({ tx }) => record(tx, order, what), {
          compensate: ({ tx }) => record(tx, order, undone),
        })
      await write('open', 'close')
      await w.call('reserve', toBank.reserve, order, { compensate: toBank.release })
      await w.step('label', ({ idempotencyKey }) => callSdk(order, 'label', idempotencyKey), {
        compensate: ({ idempotencyKey }) => callSdk(order, 'unlabel', idempotencyKey),
      })
      if (release === 2 && w.since('insurance')) await write('insure', 'uninsure')
      if ((await w.wait('approval', 'approved', { timeout: '1h' })) === undefined) w.abort('late')
      await w.call('charge', toBank.charge, order, { pivot: true })
      await w.transaction('ship', ({ tx }) => record(tx, order, 'ship'))
    },
    onCompensated: ({ tx, input }) => record(tx, input, 'reject'),
  })
  return service(orders, database, {
    uses: [toBank],
    workflows: [checkout],
    authorize: { change: 'anyone' },
    shardBy: { change: ({ input }) => input.customer },
    handlers: {
      async change({ workflows, input: { action, customer, numbers } }) {
        const actions = {
          start: async (number: number) =>
            (await workflows.start(checkout, { customer, number })).id,
          approve: (number: number) => workflows.send(checkout, String(number), 'approved', null),
          cancel: (number: number) => workflows.cancel(checkout, String(number)),
        }
        const results: string[] = []
        for (const number of numbers) results.push(await actions[action](number))
        return results
      },
    },
  })
}

const bankService = service(bank, plain, {
  handlers: {
    reserve: ({ tx, input, refuse }) =>
      input.number % 10 === DIGITS.soldOut ? refuse.no(null) : record(tx, input, 'reserve'),
    release: ({ tx, input }) => record(tx, input, 'release'),
    charge: ({ tx, input, refuse }) =>
      input.number % 10 === DIGITS.declined ? refuse.no(null) : record(tx, input, 'charge'),
  },
})

if (import.meta.main) {
  const services = [declareOrders(Number(process.argv[2])), bankService]
  const running = await serve(system('shop', { services }))
  process.once('SIGTERM', () => void running.drain().then(() => process.exit(0)))
  process.on('disconnect', () => process.exit(1)).send?.('ready')
}
