/**
 * `desk` has every feature that an operator can change, and its workflow and its event always fail.
 * `books` has none of them.
 */
import { event, HoldfastError, job, workflow, schedule, subscribe } from 'holdfast'
import { command, contract, edge, service, sql, type System, system } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { reconcile, recordsQuery, selectRecords } from 'holdfast/reconciliation'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Item = z.object({ id: z.string(), key: z.string() })
const desk = contract('desk', {
  open: command({ input: Item, idempotencyKey: ({ id }) => id, http: { route: 'POST /open' } }),
  opened: event({ payload: Item, orderingKey: ({ id }) => id }),
  counted: event({ payload: Item, orderingKey: ({ id }) => id }),
})
const books = contract('books', { expected: recordsQuery(), actual: recordsQuery() })
const toBooks = edge(books, { preset: 'background', only: 'all' })
const records = () => selectRecords('select id as key, cents as value from sale')

const booksService = service(books, sql({ migrations: new URL('./books/', import.meta.url) }), {
  handlers: { expected: records(), actual: records() },
  subscriptions: [
    subscribe(desk.opened, () => {
      // Only this code makes a dead letter at once.
      throw new HoldfastError('HF_EVENT_EXPIRED', { detail: 'too late' })
    }),
  ],
})

/** If it is sharded, each of the shards `a` and `b` has one bucket. */
export function declareOffice({ isSharded }: { readonly isSharded: boolean }): System {
  const plain = sql({ migrations: new URL('./migrations/', import.meta.url) })
  const database = isSharded
    ? sharded(plain, { tables: { total: 'id' }, buckets: 2, shards: ['a', 'b'] })
    : plain
  const ifSharded = <T>(shardBy: T) => (isSharded ? { shardBy } : {})
  const file = workflow(desk, database, {
    name: 'file',
    input: Item,
    id: ({ id }) => id,
    deadline: '7d',
    ...ifSharded(({ input }: { input: { key: string } }) => input.key),
    retry: ['1h'],
    run: (w) =>
      w.transaction('stamp', () => {
        throw new Error('out of ink')
      }),
  })
  const remind = job(desk, database, {
    name: 'remind',
    input: z.string(),
    ...ifSharded(({ input }: { input: string }) => input),
    run() {},
  })
  const scan = job(desk, database, {
    name: 'scan',
    input: Item,
    key: ({ key }) => key,
    ...ifSharded(({ input }: { input: { key: string } }) => input.key),
    run: ({ retryAfter }) => retryAfter('1d'),
  })
  const counter = stream('counter', {
    events: [desk.counted],
    initial: () => 0,
    evolve: (count) => count + 1,
    ...ifSharded(({ id }: { id: string }) => id),
  })
  const deskService = service(desk, database, {
    uses: [toBooks],
    authorize: { open: 'anyone' },
    ...ifSharded({ open: ({ input }: { input: { key: string } }) => input.key }),
    jobs: [remind, scan],
    workflows: [file],
    streams: [counter],
    projections: [projection('totals', { streams: [counter], tables: ['total'], apply() {} })],
    schedules: [schedule({ name: 'yearly', cron: '0 3 1 1 *', run: () => {} })],
    reconciliations: [
      reconcile('sales', {
        expected: toBooks.expected,
        actual: toBooks.actual,
        every: '1h',
        grace: '10m',
      }),
    ],
    handlers: {
      async open({ input, emit, jobs, workflows }) {
        emit.opened(input)
        await jobs.enqueue(scan, input)
        await workflows.start(file, input)
      },
    },
  })
  return system('office', { services: [deskService, booksService] })
}
