/**
 * The same pipe in Holdfast: a command that emits, and a service that subscribes, each on its own
 * PostgreSQL database, joined by HTTP as they are in production.
 *
 * The command is given to the service without a network, because the peers' senders have none either.
 * `place` is what they do: an order and its event in one transaction. `placeOnce` has a key besides,
 * under which it is done once however often it is sent, and whose answer is kept.
 */
import { z } from 'zod'
import {
  command,
  contract,
  type Emit,
  event,
  service,
  type SqlExecutor,
  sql,
  system,
  when,
  whenBatch,
} from '#model'
import { hosting } from '../method/hosting.ts'
import { post } from '../method/post.ts'
import { type Ends, type OnEffect, type Pipe, SENDERS, SOURCE_TABLES } from './pipe.ts'

const SHIPMENTS = 'create table shipments (order_id text not null)'

const Order = z.object({ orderId: z.string() })
const nowhere = sql({ migrations: new URL('file:///nowhere/') })

const orders = contract('orders', {
  place: command({ input: Order }),
  placeOnce: command({ input: Order, key: ({ orderId }) => orderId }),
  placed: event({ payload: Order, key: ({ orderId }) => orderId }),
})

interface Placing {
  readonly tx: SqlExecutor
  readonly input: z.infer<typeof Order>
  readonly emit: Emit<typeof orders>
}

const place = async ({ tx, input, emit }: Placing): Promise<void> => {
  await tx.query("insert into orders values ($1, 'ada', 500)", [input.orderId])
  emit.placed(input)
}

const ordersService = service(orders, nowhere, { handle: { place, placeOnce: place } })

const shipments = contract('shipments', {})

/** The order of each message that was handled and not told of yet. */
const orderOf = new Map<string, string>()

const oneByOne = service(shipments, nowhere, {
  handle: {},
  when: [
    when(orders.placed, async ({ tx, event: order, id }) => {
      orderOf.set(id, order.orderId)
      await tx.query('insert into shipments values ($1)', [order.orderId])
    }),
  ],
})

const batched = service(shipments, nowhere, {
  handle: {},
  when: [
    whenBatch(orders.placed, async ({ tx, events }) => {
      for (const { id, event: order } of events) orderOf.set(id, order.orderId)
      const orderIds = events.map(({ event: order }) => order.orderId)
      await tx.query('insert into shipments select unnest($1::text[])', [orderIds])
    }),
  ],
})

/** Starts both services, for one of the two commands and one of the two kinds of subscription. */
export const startHoldfast =
  (operation: 'place' | 'placeOnce', subscription: 'single' | 'batch' = 'single') =>
  async (ends: Ends, onEffect: OnEffect): Promise<Pipe & AsyncDisposable> => {
    const shipmentsService = subscription === 'batch' ? batched : oneByOne
    const shop = system('bench', { services: [ordersService, shipmentsService] })
    const onConsumed = (id: string): void => {
      onEffect(orderOf.get(id) ?? '')
      orderOf.delete(id)
    }
    const start = hosting({ system: shop, sessionsMax: SENDERS, onConsumed })
    const target = await start(shipmentsService, ends.target, SHIPMENTS)
    const source = await start(ordersService, ends.source, SOURCE_TABLES)
    return {
      send: (orderId) => post(source, `/orders/${operation}`, { orderId }),
      async [Symbol.asyncDispose]() {
        await source.drain()
        await target.drain()
      },
    }
  }
