/**
 * The event pipeline in Holdfast: one service emits an event and another subscribes to it.
 *
 * Events travel over the network, as in production. Commands do not, because the peers' producers have no network
 * hop either.
 */
import type { BrokerFactory } from 'holdfast/services'
import { z } from 'zod'
import { command, contract } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import type { Emit } from '../../src/core/model/handler.ts'
import type { HandlerExecutor } from '../../src/core/model/executor.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import { subscribe } from '../../src/core/model/subscription.ts'
import { subscribeBatch } from '../../src/core/model/batch-subscription.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'
import { ORDERS_TABLE, PRODUCERS, SHIPMENTS_TABLE, type StartPipeline } from './pipeline.ts'

const Order = z.object({ orderId: z.string() })

const orders = contract('orders', {
  place: command({ input: Order }),
  placeOnce: command({ input: Order, idempotencyKey: ({ orderId }) => orderId }),
  placed: event({ payload: Order, orderingKey: ({ orderId }) => orderId }),
})

const shipments = contract('shipments', {})

/** What distinguishes Holdfast's rows. */
export interface Variant {
  readonly operation: 'place' | 'placeOnce'
  readonly subscription: 'single' | 'batch'
  /** The method of `tx` with which the handlers write. */
  readonly writes: 'query' | 'defer'
}

interface PlaceContext {
  readonly tx: HandlerExecutor
  readonly input: z.infer<typeof Order>
  readonly emit: Emit<typeof orders>
}

/** Holds the events that were handled but are not yet reported as committed. */
const orderIdByEventId = new Map<string, string>()

function createProducer({ writes }: Variant): Service {
  const place = async ({ tx, input, emit }: PlaceContext): Promise<void> => {
    await tx[writes]("insert into orders values ($1, 'ada', 500)", [input.orderId])
    emit.placed(input)
  }
  return service(orders, noMigrations, { handlers: { place, placeOnce: place } })
}

function createConsumer({ subscription, writes }: Variant): Service {
  if (subscription === 'single') {
    return service(shipments, noMigrations, {
      handlers: {},
      subscriptions: [
        subscribe(orders.placed, async ({ tx, event: order, id }) => {
          orderIdByEventId.set(id, order.orderId)
          await tx[writes]('insert into shipments values ($1)', [order.orderId])
        }),
      ],
    })
  }
  return service(shipments, noMigrations, {
    handlers: {},
    subscriptions: [
      subscribeBatch(orders.placed, async ({ tx, events }) => {
        for (const { id, event: order } of events) orderIdByEventId.set(id, order.orderId)
        const orderIds = events.map(({ event: order }) => order.orderId)
        await tx[writes]('insert into shipments select unnest($1::text[])', [orderIds])
      }),
    ],
  })
}

/** Returns the pipeline of one variant. */
export function holdfastPipeline(variant: Variant, broker?: BrokerFactory): StartPipeline {
  return async ({ source, target }, onConsumed) => {
    const [ordersService, consumer] = [createProducer(variant), createConsumer(variant)]
    const start = createServiceStarter({
      system: system('bench', {
        services: [ordersService, consumer],
        clients: [benchClient(orders)],
      }),
      poolSize: PRODUCERS,
      broker,
      onConsumed(eventId) {
        onConsumed(orderIdByEventId.get(eventId) ?? '')
        orderIdByEventId.delete(eventId)
      },
    })
    await start(consumer, target, SHIPMENTS_TABLE)
    const producer = await start(ordersService, source, ORDERS_TABLE)
    return { send: (orderId) => post(producer, `/orders/${variant.operation}`, { orderId }) }
  }
}
