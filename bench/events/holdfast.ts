/**
 * The event pipeline in Holdfast: one service emits an event and another subscribes to it.
 *
 * Events travel over the network, as in production. Commands do not, because the peers' producers have no network
 * hop either.
 */
import { z } from 'zod'
import {
  command,
  contract,
  type Emit,
  event,
  service,
  type SqlExecutor,
  system,
  subscribe,
  subscribeBatch,
} from '../../packages/holdfast/src/model/index.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'
import { ORDERS_TABLE, PRODUCERS, SHIPMENTS_TABLE, type StartPipeline } from './pipeline.ts'

const Order = z.object({ orderId: z.string() })

const orders = contract('orders', {
  place: command({ input: Order }),
  placeOnce: command({ input: Order, idempotencyKey: ({ orderId }) => orderId }),
  placed: event({ payload: Order, orderingKey: ({ orderId }) => orderId }),
})

interface PlaceContext {
  readonly tx: SqlExecutor
  readonly input: z.infer<typeof Order>
  readonly emit: Emit<typeof orders>
}

const place = async ({ tx, input, emit }: PlaceContext): Promise<void> => {
  await tx.query("insert into orders values ($1, 'ada', 500)", [input.orderId])
  emit.placed(input)
}

const ordersService = service(orders, noMigrations, { handlers: { place, placeOnce: place } })

const shipments = contract('shipments', {})

/** Holds the events that were handled but are not yet reported as committed. */
const orderIdByEventId = new Map<string, string>()

const consumers = {
  single: service(shipments, noMigrations, {
    handlers: {},
    subscriptions: [
      subscribe(orders.placed, async ({ tx, event: order, id }) => {
        orderIdByEventId.set(id, order.orderId)
        await tx.query('insert into shipments values ($1)', [order.orderId])
      }),
    ],
  }),
  batch: service(shipments, noMigrations, {
    handlers: {},
    subscriptions: [
      subscribeBatch(orders.placed, async ({ tx, events }) => {
        for (const { id, event: order } of events) orderIdByEventId.set(id, order.orderId)
        const orderIds = events.map(({ event: order }) => order.orderId)
        await tx.query('insert into shipments select unnest($1::text[])', [orderIds])
      }),
    ],
  }),
}

/** Returns the pipeline for one command and one kind of subscription. */
export function holdfastPipeline(
  operation: 'place' | 'placeOnce',
  subscription: 'single' | 'batch',
): StartPipeline {
  return async ({ source, target }, onConsumed) => {
    const consumer = consumers[subscription]
    const start = createServiceStarter({
      system: system('bench', {
        services: [ordersService, consumer],
        clients: [benchClient(orders)],
      }),
      poolSize: PRODUCERS,
      onConsumed(eventId) {
        onConsumed(orderIdByEventId.get(eventId) ?? '')
        orderIdByEventId.delete(eventId)
      },
    })
    await start(consumer, target, SHIPMENTS_TABLE)
    const producer = await start(ordersService, source, ORDERS_TABLE)
    return { send: (orderId) => post(producer, `/orders/${operation}`, { orderId }) }
  }
}
