/**
 * A system for the access control tests. `orders` may charge and `support` may refund. `ledger`
 * consumes the events of `orders`, of `payments` and of the external service `billing`.
 */
import { event, subscribe, withPrepare } from 'holdfast'
import {
  client,
  command,
  contract,
  edge,
  external,
  query,
  service,
  sql,
  system,
  type Service,
  type System,
} from 'holdfast/services'
import { z } from 'zod'

const Order = z.object({ id: z.string() })
const operation = { input: Order, output: Order }
const keyed = {
  ...operation,
  idempotencyScope: 'service',
  idempotencyKey: ({ id }: { id: string }) => id,
}

export const payments = contract('payments', {
  charge: command(keyed),
  refund: command({ ...keyed, http: { route: 'POST /refunds/:id' } }),
  balance: query(operation),
  charged: event({ payload: Order }),
})
export const orders = contract('orders', {
  place: command({ ...keyed, http: { route: 'POST /orders' } }),
  placed: event({ payload: Order }),
})
export const ledger = contract('ledger', { total: query(operation) })
const billing = contract('billing', { invoiced: event({ payload: Order }) })

export const TABLES = 'create table log (entry text)'

const db = sql({ migrations: new URL('./access-migrations/', import.meta.url) })
const LOG = 'insert into log values ($1)'

/** The differences between releases of the system. */
export interface Release {
  /** The operations that `orders` lists. @defaultValue `charge` */
  readonly only?: readonly ('charge' | 'balance')[] | 'all'
  /** Whether `orders` also calls `balance`. @defaultValue false */
  readonly checksBalance?: boolean
  readonly quota?: { readonly perSecond: number; readonly burst: number }
}

/** Declares one release of the system. */
export function accessSystem({ only = ['charge'], checksBalance, quota }: Release = {}): System {
  const pay = edge(payments, { deadline: '5s', only })
  const ordersService = service(orders, db, {
    uses: [pay],
    authorize: { place: 'anyone' },
    handlers: {
      place: withPrepare(
        async ({ input, call }) => {
          if (checksBalance === true) await call(pay.balance, input)
          return call(pay.charge, input)
        },
        async ({ input, emit }) => {
          emit.placed(input)
          return input
        },
      ),
    },
  })
  const paymentsService = service(payments, db, {
    ...(quota === undefined ? {} : { quota }),
    authorize: { refund: 'anyone' },
    handlers: {
      charge: async ({ tx, input, emit }) => {
        await tx.query(LOG, [`charge ${input.id}`])
        emit.charged(input)
        return input
      },
      refund: async ({ tx, input }) => {
        await tx.query(LOG, [`refund ${input.id}`])
        return input
      },
      balance: async ({ input }) => input,
    },
  })
  const ledgerService = service(ledger, db, {
    handlers: { total: async ({ input }) => input },
    subscriptions: [orders.placed, payments.charged, billing.invoiced].map((each) =>
      subscribe(
        each,
        async ({ tx, event: { id } }) => void (await tx.query(LOG, [`${each.name} ${id}`])),
      ),
    ),
  })
  return system('shop', {
    services: [ordersService, paymentsService, ledgerService],
    external: [external(billing)],
    clients: [client('support', { uses: [edge(payments, { deadline: '5s', only: ['refund'] })] })],
  })
}

/** Returns a service of the system by name. */
export function serviceOf({ services }: System, name: string): Service {
  const found = services.find((each) => each.name === name)
  if (found === undefined) throw new Error(`there is no service named ${name}`)
  return found
}

/** Builds a CloudEvent of the given type on an edge, by default that from its producer to `ledger`. */
export function cloudEvent(
  type: string,
  id: string,
  edgeName = `${type.split('.')[0]}>ledger`,
): Record<string, unknown> {
  return { specversion: '1.0', id, source: '/test', type, holdfastedge: edgeName, data: { id } }
}
