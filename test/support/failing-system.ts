/**
 * A system in which each operation causes one ordinary failure.
 */
import { event, job, schedule, subscribe, workflow } from 'holdfast'
import {
  command,
  contract,
  edge,
  external,
  query,
  service,
  sql,
  system,
  withCalls,
} from 'holdfast/services'
import { z } from 'zod'

const None = z.object({})
const get = (name: string) =>
  query({ input: None, output: z.int(), http: { route: `GET /${name}` } })
const post = (name: string) => command({ input: None, http: { route: `POST /${name}` } })

const stock = contract('stock', { count: query({ input: None, output: z.int() }) })
const bank = contract('bank', { rate: query({ input: None, output: z.int() }) })
const shop = contract('shop', {
  throws: get('throws'),
  statement: get('statement'),
  callee: get('callee'),
  down: get('down'),
  caught: get('caught'),
  job: post('job'),
  step: post('step'),
  mistake: post('mistake'),
  event: post('event'),
  placed: event({ payload: None }),
})
const toStock = edge(stock, { deadline: '20s' })
const toBank = edge(bank, { deadline: '20s' })
const database = sql({ migrations: new URL('../dev/sim/bank/migrations/', import.meta.url) })

function fail(message: string): never {
  throw new Error(message)
}

const mail = job({ name: 'mail', input: None, retry: ['1ms'], run: () => fail('no mail') })

let compensations = 0
const trip = workflow({
  name: 'trip',
  input: None,
  id: () => 'trip',
  retry: ['1ms'],
  async run(w) {
    await w.step('book', () => {}, {
      compensate: () => (compensations += 1) > 1 || fail('no refund'),
    })
    await w.step('pay', () => fail('no card'), { compensate: false })
  },
})
const fetcher = workflow({
  name: 'fetcher',
  input: None,
  id: () => 'fetcher',
  run: async (w) => void (await w.step('get', () => new Response())),
})

let slots = 0
const purge = schedule({
  name: 'purge',
  cron: '* * * * * *',
  run: () => {
    if ((slots += 1) === 1) fail('no purge')
  },
})

export const failingSystem = system('failing', {
  external: [external(bank)],
  services: [
    service(shop, database, {
      uses: [toStock, toBank],
      jobs: [mail],
      workflows: [trip, fetcher],
      schedules: [purge],
      authorize: {
        throws: 'anyone',
        statement: 'anyone',
        callee: 'anyone',
        down: 'anyone',
        caught: 'anyone',
        job: 'anyone',
        step: 'anyone',
        mistake: 'anyone',
        event: 'anyone',
      },
      handlers: {
        throws: () => fail('no shelf'),
        statement: async ({ tx }) => (await tx.query('select from missing')).rowCount,
        callee: withCalls(({ call }) => call(toStock.count, {})),
        down: withCalls(({ call }) => call(toBank.rate, {})),
        caught: withCalls(({ call }) => call(toBank.rate, {}).catch(() => fail('no default'))),
        job: async ({ jobs }) => void (await jobs.enqueue(mail, {})),
        step: async ({ workflows }) => void (await workflows.start(trip, {})),
        mistake: async ({ workflows }) => void (await workflows.start(fetcher, {})),
        event: ({ emit }) => emit.placed({}),
      },
    }),
    service(stock, database, {
      handlers: { count: () => fail('no count') },
      subscriptions: [subscribe(shop.placed, () => fail('no stock'), { retry: ['1ms'] })],
    }),
  ],
})
