/**
 * The same pipe in Holdfast: a command that emits, and a service that subscribes, each on its own
 * PostgreSQL database, joined by HTTP as they are in production.
 *
 * The command is given to the service without a network, because the peers' senders have none either.
 * `place` is what they do: an order and its event in one transaction. `placeOnce` has a key besides,
 * under which it is done once however often it is sent, and whose answer is kept.
 */
import { z } from 'zod'
import { connectPostgres, httpNetwork, nodeWorld } from '#adapters'
import { hostService, type ServiceHost } from '#host'
import {
  command,
  contract,
  type Emit,
  event,
  type Service,
  service,
  type SqlExecutor,
  sql,
  system,
  when,
} from '#model'
import type { Observe } from '#observe'
import { post } from '../method/post.ts'
import { SENDERS, SOURCE_TABLES, type StartPipe } from './pipe.ts'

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

const shipmentsService = service(shipments, nowhere, {
  handle: {},
  when: [
    when(orders.placed, async ({ tx, event: order, id }) => {
      orderOf.set(id, order.orderId)
      await tx.query('insert into shipments values ($1)', [order.orderId])
    }),
  ],
})

const shop = system('bench', { services: [ordersService, shipmentsService] })

/** Starts both services, for one of the two commands. */
export const startHoldfast =
  (operation: 'place' | 'placeOnce'): StartPipe =>
  async (ends, onEffect) => {
    const world = nodeWorld(httpNetwork())
    const origins = new Map<string, string>()
    const observe: Observe = (fact) => {
      if (fact.fact === 'consumed' && !fact.duplicate) {
        onEffect(orderOf.get(fact.id) ?? '')
        orderOf.delete(fact.id)
      }
      if (fact.fact === 'failed' || fact.fact === 'undelivered') console.error(fact)
    }
    const run = async (declared: Service, url: string, tables: string): Promise<ServiceHost> => {
      const host = hostService({
        service: declared,
        system: shop,
        world,
        connections: connectPostgres({ url, sessionsMax: SENDERS }),
        migrations: [{ number: 1, name: 'tables', sql: tables }],
        resolve: (target) => origins.get(target) ?? '',
        observe,
      })
      const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, host.handle)
      origins.set(declared.name, origin)
      await host.start()
      return host
    }
    await run(shipmentsService, ends.target, 'create table shipments (order_id text not null)')
    const source = await run(ordersService, ends.source, SOURCE_TABLES)
    return { send: (orderId) => post(source, `/orders/${operation}`, { orderId }) }
  }
