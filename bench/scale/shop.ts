/** The system of the `scale` benchmark: an orders service and its subscribers, each with its own database. */
import { z } from 'zod'
import type { ServiceHost } from '../../packages/holdfast/src/host/index.ts'
import {
  command,
  contract,
  event,
  type Service,
  service,
  system,
  subscribe,
} from '../../packages/holdfast/src/model/index.ts'
import { EventCounter } from '../events/counter.ts'
import { PRODUCERS } from '../events/pipeline.ts'
import { benchClient, createServiceStarter, noMigrations } from '../method/services.ts'

const TABLE = 'create table notes (order_id text not null)'
const NOTE = 'insert into notes values ($1)'

const Order = z.object({ orderId: z.string() })

const orders = contract('orders', {
  place: command({ input: z.array(z.string()) }),
  placed: event({ payload: Order, orderingKey: ({ orderId }) => orderId }),
})

const ordersService = service(orders, noMigrations, {
  handlers: {
    place: async ({ input, emit }) => {
      for (const orderId of input) emit.placed({ orderId })
    },
  },
})

/** A system whose subscribers are running. They are named `shipments0`, `shipments1` and so on. */
export interface Shop {
  readonly subscribers: readonly ServiceHost[]
  readonly consumed: EventCounter
  /** Starts the orders service and its relay. */
  startOrders(): Promise<ServiceHost>
}

/** Starts one subscriber for each target. `source` and `targets` are database URLs. */
export async function startShop(source: string, targets: readonly string[]): Promise<Shop> {
  const declarations = targets.map((url, index) => ({ url, declared: subscriber(index) }))
  const services = [ordersService, ...declarations.map(({ declared }) => declared)]
  const consumed = new EventCounter()
  const start = createServiceStarter({
    system: system('bench', {
      services,
      clients: [benchClient(...services.map((each) => each.contract))],
    }),
    poolSize: PRODUCERS,
    onConsumed: () => consumed.increment(),
  })
  const subscribers = await Promise.all(
    declarations.map(({ declared, url }) => start(declared, url, TABLE)),
  )
  return { subscribers, consumed, startOrders: () => start(ordersService, source, TABLE) }
}

function subscriber(index: number): Service {
  const shipments = contract(`shipments${index}`, {
    note: command({ input: Order, idempotencyKey: ({ orderId }) => orderId }),
  })
  return service(shipments, noMigrations, {
    handlers: {
      note: async ({ tx, input }) => {
        await tx.query(NOTE, [input.orderId])
      },
    },
    subscriptions: [
      subscribe(orders.placed, async ({ tx, event: order }) => {
        await tx.query(NOTE, [order.orderId])
      }),
    ],
  })
}
