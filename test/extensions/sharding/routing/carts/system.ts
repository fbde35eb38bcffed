/**
 * A sharded service with every kind of entry point. Each one records a note for its customer.
 */
import { z } from 'zod'
import {
  event as declareEvent,
  on,
  workflow,
  type SqlExecutor,
  subscribe,
  subscribeBatch,
  withPrepare,
} from 'holdfast'
import {
  client,
  command,
  compensation,
  contract,
  edge,
  query,
  service,
  sql,
  system,
} from 'holdfast/services'
import { scatterGather, sharded } from 'holdfast/sharding'

const Note = z.object({ customer: z.string(), note: z.string() })
const Customer = z.object({ customer: z.string() })
const byCustomer = ({ customer }: { readonly customer: string }): string => customer

export const carts = contract('carts', {
  add: command({ input: Note, idempotencyKey: 'from-caller' }),
  remove: compensation('add'),
  announce: command({
    input: Note.extend({ delayMs: z.int().default(0) }),
    idempotencyKey: 'from-caller',
  }),
  broadcast: command({
    input: z.object({ from: z.string(), to: z.array(z.string()) }),
    idempotencyKey: 'from-caller',
  }),
  checkout: command({
    input: Note.extend({ owner: z.string().optional() }),
    idempotencyKey: 'from-caller',
  }),
  pay: command({ input: Note, idempotencyKey: 'from-caller' }),
  notes: query({ input: Customer, output: z.array(z.string()) }),
  count: query({ input: Customer, output: z.int() }),
  all: query({
    input: z.object({ isFiltered: z.boolean().default(true) }),
    output: z.array(z.string()),
  }),
  announced: declareEvent({ payload: Note, orderingKey: byCustomer }),
  greeted: declareEvent({ payload: Customer }),
  paid: declareEvent({ payload: Note, orderingKey: byCustomer }),
})

export const cartsEdge = edge(carts, { only: 'all', deadline: '20s' })

export const database = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { entry: 'customer' },
  unshardedTables: ['setting'],
  buckets: 8,
  shards: ['a', 'b'],
})

async function record(tx: SqlExecutor, customer: string, note: string): Promise<void> {
  await tx.query('insert into entry values ($1, $2)', [customer, note])
}

async function readNotes(tx: SqlExecutor, customer: string): Promise<string[]> {
  const text = 'select note from entry where customer = $1 order by note'
  return (await tx.query<{ note: string }>(text, [customer])).rows.map(({ note }) => note)
}

export const checkout = workflow(carts, database, {
  name: 'checkout',
  input: Note,
  id: ({ note }) => note,
  shardBy: ({ input }) => input.customer,
  events: {
    paid: on(carts.paid, ({ note }) => note, { shardBy: ({ event }) => event.customer }),
    noted: Note,
  },
  async run(w, { customer }) {
    await w.transaction('reserve', ({ tx }) => record(tx, customer, 'reserved'), {
      compensate: ({ tx }) => record(tx, customer, 'released'),
    })
    if ((await w.wait('payment', 'paid', { timeout: '1h' })) === undefined) w.abort('unpaid')
    await w.sleep('pause', '10ms')
    await w.transaction('ship', ({ tx }) => record(tx, customer, 'shipped'))
  },
})

export const cartsService = service(carts, database, {
  shardBy: {
    add: ({ input }) => input.customer,
    announce: ({ input }) => input.customer,
    broadcast: ({ input }) => input.from,
    checkout: ({ input }) => input.customer,
    pay: ({ input }) => input.customer,
    notes: ({ input }) => input.customer,
    count: ({ input }) => input.customer,
    all: 'all-shards',
    announced: ({ event }) => event.customer,
  },
  workflows: [checkout],
  handlers: {
    add: ({ tx, input }) => record(tx, input.customer, input.note),
    remove: ({ tx, input }) => record(tx, input.customer, `removed ${input.note}`),
    announce: ({ emit, input: { delayMs, ...note } }) =>
      emit.announced(note, delayMs === 0 ? undefined : { delay: `${delayMs}ms` }),
    broadcast: ({ emit, input }) => {
      for (const customer of input.to) emit.greeted({ customer })
    },
    checkout: async ({ workflows, input }) => {
      await workflows.start(checkout, { customer: input.owner ?? input.customer, note: input.note })
    },
    pay: ({ emit, input }) => emit.paid(input),
    notes: ({ tx, input }) => readNotes(tx, input.customer),
    count: withPrepare(
      ({ read, input }) => read((tx) => readNotes(tx, input.customer)),
      ({ prepared }) => prepared.length,
    ),
    all: scatterGather({
      maxRowsPerShard: 100,
      scatter: async ({ tx, input, owned }) => {
        await tx.query(`select from setting`)
        const filter = owned('customer')
        const condition = input.isFiltered ? filter : 'true'
        return (await tx.query<{ note: string }>(`select note from entry where ${condition}`)).rows
      },
      gather: ({ rows }) => rows.map(({ note }) => note).toSorted(),
    }),
  },
  subscriptions: [
    subscribe(carts.announced, ({ tx, event }) => record(tx, event.customer, event.note), {
      shardBy: ({ event }) => event.customer,
    }),
    subscribeBatch(
      carts.greeted,
      async ({ tx, events }) => {
        await Promise.all(events.map(({ event }) => record(tx, event.customer, 'greeted')))
      },
      { shardBy: ({ event }) => event.customer },
    ),
  ],
})

export const shop = system('shop', {
  services: [cartsService],
  clients: [client('tester', { uses: [cartsEdge] })],
})
