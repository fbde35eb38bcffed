/**
 * The system that grows: orders that emit, and so many services that write down what they hear, each on a PostgreSQL
 * database of its own and joined by HTTP.
 */
import { z } from 'zod'
import type { ServiceHost } from '#host'
import { command, contract, event, type Service, service, sql, system, when } from '#model'
import { Effects } from '../events/effects.ts'
import { SENDERS } from '../events/pipe.ts'
import { hosting } from '../method/hosting.ts'

const TABLE = 'create table notes (order_id text not null)'
const NOTE = 'insert into notes values ($1)'

const Order = z.object({ orderId: z.string() })
const nowhere = sql({ migrations: new URL('file:///nowhere/') })

const orders = contract('orders', {
  place: command({ input: z.array(z.string()) }),
  placed: event({ payload: Order, key: ({ orderId }) => orderId }),
})

const ordersService = service(orders, nowhere, {
  handle: {
    place: async ({ input, emit }) => {
      for (const orderId of input) emit.placed({ orderId })
    },
  },
})

/** A shop whose subscribers run. They are called `shipments0`, `shipments1` and so on. */
export interface Shop {
  readonly subscribers: readonly ServiceHost[]
  readonly effects: Effects
  /** Starts the service of the orders, and with it the relay. */
  startOrders(): Promise<ServiceHost>
}

/** Starts one subscriber for each of the `targets`, which are URLs of databases, as is the `source`. */
export async function openShop(source: string, targets: readonly string[]): Promise<Shop> {
  const hearing = targets.map((url, index) => ({ url, declared: subscriber(index) }))
  const services = [ordersService, ...hearing.map(({ declared }) => declared)]
  const effects = new Effects()
  const start = hosting({
    system: system('bench', { services }),
    sessionsMax: SENDERS,
    onConsumed: () => effects.add(),
  })
  const subscribers = await Promise.all(
    hearing.map(({ declared, url }) => start(declared, url, TABLE)),
  )
  return { subscribers, effects, startOrders: () => start(ordersService, source, TABLE) }
}

function subscriber(index: number): Service {
  const shipments = contract(`shipments${index}`, {
    note: command({ input: Order, key: ({ orderId }) => orderId }),
  })
  return service(shipments, nowhere, {
    handle: {
      note: async ({ tx, input }) => {
        await tx.query(NOTE, [input.orderId])
      },
    },
    when: [
      when(orders.placed, async ({ tx, event: order }) => {
        await tx.query(NOTE, [order.orderId])
      }),
    ],
  })
}
