/**
 * A system that uses Kafka in all three ways. `orders` sends `placed` to `ledger` over an edge, and
 * publishes `shipped` on the topic `<name>.out`. `ledger` also consumes the topic `<name>.in`.
 */
import { event, subscribe, type SubscriptionOptions } from 'holdfast'
import {
  command,
  contract,
  external,
  service,
  sql,
  system,
  type System,
  topic,
} from 'holdfast/services'
import { z } from 'zod'

const Step = z.object({ key: z.string(), n: z.int() })

/** The payload of every event. */
export type Step = z.infer<typeof Step>

/** What a test can vary. */
export interface ShopOptions {
  readonly topic?: Partial<Omit<Parameters<typeof topic<typeof Step>>[1], 'payload'>>
  readonly subscription?: SubscriptionOptions
  /** True if `ledger` consumes the topic that `orders` publishes on. */
  readonly isLooped?: boolean
  /** True if `ledger` keeps no record of the events from `orders`, like a consumer without an inbox. */
  readonly forgetsEvents?: boolean
  readonly contractName?: string
  /** Runs in the handler of the topic. */
  readonly consume?: (step: Step) => void | Promise<void>
}

const db = sql({ migrations: new URL('./orders/', import.meta.url) })
const INSERT = 'insert into seen (key, n) values ($1, $2)'

/** Declares the system, and returns it with its contracts. */
export function declareShop(name: string, options: ShopOptions = {}) {
  const orders = contract('orders', {
    send: command({
      input: z.object({ event: z.enum(['placed', 'shipped']), steps: z.array(Step) }),
      http: { route: 'POST /send' },
    }),
    placed: event({ payload: Step, orderingKey: ({ key }) => key }),
    shipped: event({ payload: Step, orderingKey: ({ key }) => key, publishTo: `${name}.out` }),
  })
  const billing = contract(options.contractName ?? 'billing', {
    invoiced: topic(`${name}.${options.isLooped ? 'out' : 'in'}`, {
      payload: Step,
      messageId: 'position',
      ...options.topic,
    }),
  })
  const services = [
    service(orders, db, {
      authorize: { send: 'anyone' },
      handlers: {
        send: ({ input, emit }) => {
          for (const step of input.steps) emit[input.event](step)
        },
      },
    }),
    service(contract('ledger', {}), sql({ migrations: new URL('./ledger/', import.meta.url) }), {
      handlers: {},
      subscriptions: [
        subscribe(orders.placed, async ({ tx, event: step }) => {
          await tx.query(INSERT, [step.key, step.n])
          if (options.forgetsEvents) await tx.query('delete from hf.inbox')
        }),
        subscribe(
          billing.invoiced,
          async ({ tx, event: step }) => {
            await options.consume?.(step)
            await tx.query(INSERT, [step.key, step.n])
          },
          options.subscription,
        ),
      ],
    }),
  ]
  return { orders, billing, shop: system(name, { services, external: [external(billing)] }) }
}

/** The system with the default options. */
export const shop: System = declareShop('shop').shop
