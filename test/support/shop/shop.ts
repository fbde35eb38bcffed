/**
 * Two services that use every kind of background work. `orders` takes `POST /orders`, emits an event
 * and starts a workflow, and `ledger` writes one line for each event.
 */
import assert from 'node:assert/strict'
import { event, workflow, schedule, subscribe } from 'holdfast'
import {
  command,
  contract,
  type RunningSystem,
  serve,
  type ServeOptions,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { acceptToken } from 'holdfast/leaders'
import { z } from 'zod'
import { eventually } from '../eventually.ts'
import { queryOnce } from '../postgres-cluster.ts'

const Order = z.object({ id: z.string() })

export const orders = contract('orders', {
  place: command({
    input: Order,
    idempotencyKey: (order) => order.id,
    http: { route: 'POST /orders' },
  }),
  placed: event({ payload: Order }),
})

const ordersDatabase = sql({ migrations: new URL('./orders/', import.meta.url) })

export const confirmation = workflow(orders, ordersDatabase, {
  name: 'confirmation',
  input: Order,
  id: (order) => order.id,
  deadline: '1h',
  run: (w, { id }) =>
    w.transaction('confirm', async ({ tx }) => {
      await tx.query(`update orders set note = note || ' and hf.job' where id = $1`, [id])
    }),
})

export const ordersService = service(orders, ordersDatabase, {
  workflows: [confirmation],
  authorize: { place: 'anyone' },
  schedules: [
    schedule({
      name: 'yearly',
      cron: '0 0 29 2 *',
      run: async ({ tx }) => {
        await tx.query(`insert into orders (id) values ('scheduled') on conflict do nothing`)
      },
    }),
  ],
  handlers: {
    place: async ({ tx, input, emit, workflows }) => {
      await acceptToken(tx, { name: 'pricing', token: 1n })
      await tx.query('insert into orders (id) values ($1)', [input.id])
      await workflows.start(confirmation, input)
      emit.placed(input)
    },
  },
})

const ledgerService = service(
  contract('ledger', {}),
  sql({ migrations: new URL('./ledger/', import.meta.url) }),
  {
    handlers: {},
    subscriptions: [
      subscribe(orders.placed, async ({ tx, event: { id } }) => {
        await tx.query('insert into lines (id) values ($1)', [id])
      }),
    ],
  },
)

export const shop: System = system('shop', { services: [ordersService, ledgerService] })

/** The database URL of each service. */
export interface ShopUrls {
  readonly orders: string
  readonly ledger: string
}

/** A running shop, and the errors that it has reported. */
export type RunningShop = RunningSystem & AsyncDisposable & { readonly errors: readonly unknown[] }

/** Starts both services. */
export async function startShop(
  urls: Partial<ShopUrls>,
  { environment, ...options }: ServeOptions = {},
): Promise<RunningShop> {
  const errors: unknown[] = []
  const running = await serve(shop, {
    ...options,
    environment: {
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
      DATABASE_URL_ORDERS: urls.orders,
      DATABASE_URL_LEDGER: urls.ledger,
      ...environment,
    },
    onTelemetry: (each) => void (each.type === 'error' && errors.push(each.error)),
  })
  return { ...running, errors, [Symbol.asyncDispose]: () => running.drain() }
}

/** Places an order. */
export async function place({ origin }: RunningSystem, id: string): Promise<void> {
  const response = await fetch(`${origin}/orders`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ id }),
  })
  assert.ok(response.ok, await response.text())
}

/** Waits until the query returns a row. */
export async function waitForRow(url: string, text: string): Promise<void> {
  await eventually(async () => (await queryOnce(url, text)).length > 0, text)
}

/** Waits until the order's event is booked and its workflow has run, with their SQL unchanged. */
export async function waitForOrder(urls: ShopUrls, id: string): Promise<void> {
  await waitForRow(urls.ledger, `select from lines where id = '${id}'`)
  await waitForRow(
    urls.orders,
    `select from orders where id = '${id}' and note = 'see hf.outbox and hf.job'`,
  )
}
