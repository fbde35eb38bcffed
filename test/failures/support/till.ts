/**
 * A checkout service, `till`, that charges orders through a card service.
 *
 * `swipe` and `charge` do the same work, but only `charge` has an idempotency key. `paySwiping`
 * calls `swipe` and retries in its own loop. `pay` calls `charge` and lets the edge retry.
 */
import assert from 'node:assert/strict'
import { withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  service,
  type Service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import {
  type CustomServer,
  type CheckContext,
  simulate,
  type SimulateOptions,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { z } from 'zod'
import { postUntilAccepted } from './post-until-accepted.ts'

const Order = z.object({ orderId: z.string() })
const orderId = (order: z.infer<typeof Order>): string => order.orderId

/** The contract of the card service. */
export const card = contract('card', {
  swipe: command({ input: Order }),
  charge: command({ input: Order, idempotencyKey: orderId }),
})

/** The contract of the checkout service. */
export const till = contract('till', {
  paySwiping: command({ input: Order, idempotencyKey: orderId }),
  pay: command({ input: Order, idempotencyKey: orderId }),
})

const INSERT_CHARGE = 'insert into charged (order_id) values ($1)'

/** The card service. Its table has no constraint that prevents a double charge. */
export const cardService: Service = service(
  card,
  sql({ migrations: new URL('./card/', import.meta.url) }),
  {
    handlers: {
      swipe: async ({ tx, input }) => {
        await tx.query(INSERT_CHARGE, [input.orderId])
      },
      charge: async ({ tx, input }) => {
        await tx.query(INSERT_CHARGE, [input.orderId])
      },
    },
  },
)

const toCard = edge(card, {
  only: 'all',
  deadline: '2s',
  ops: { charge: { retry: { maxAttempts: 3 } } },
})

/**
 * The edge's type forbids retries of a command without an idempotency key, so `paySwiping` has its
 * own loop.
 */
const MAX_ATTEMPTS = 3

const INSERT_PAID = 'insert into paid (order_id) values ($1)'

const tillService = service(till, sql({ migrations: new URL('./till/', import.meta.url) }), {
  uses: [toCard],
  handlers: {
    paySwiping: withPrepare(
      async ({ input, call }) => {
        for (let attempt = 1; ; attempt += 1) {
          const { kind } = await call.outcome(toCard.swipe, input)
          if (kind === 'ok') return
          if (attempt === MAX_ATTEMPTS) throw new Error('The card could not be charged.')
        }
      },
      async ({ tx, input }) => {
        await tx.query(INSERT_PAID, [input.orderId])
      },
    ),
    pay: withPrepare(
      async ({ input, call }) => call(toCard.charge, input),
      async ({ tx, input }) => {
        await tx.query(INSERT_PAID, [input.orderId])
      },
    ),
  },
})

/** A checkout stub that makes one `fetch` call without a timeout. */
export const tillWithoutDeadline: CustomServer = () => ({
  fetch: async (request) =>
    fetch('http://card/card/charge', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: await request.text(),
    }),
})

/** The checkout and card services. */
export const shopping: System = system('shopping', { services: [tillService, cardService] })

const ORDERS = 20

/** The invariants that can be checked at the end of a run. */
const invariants = {
  'each order is charged once': async (context: CheckContext) => {
    assert.deepEqual(
      await countCharges(context),
      Array.from({ length: ORDERS }, () => 1),
    )
  },
  'no order is charged three times': async (context: CheckContext) => {
    assert.ok(Math.max(...(await countCharges(context))) < 3)
  },
}

/** Returns the number of charges for each paid order. */
async function countCharges({ sql: read }: CheckContext): Promise<readonly number[]> {
  const paidOrders = await read('till')`select order_id from paid order by order_id`
  const charged = await read('card')`select order_id from charged`
  return paidOrders.map(
    (row) => charged.filter((each) => each['order_id'] === row['order_id']).length,
  )
}

/** Simulates twenty clients that each retry a payment until it succeeds. */
export async function simulatePayments(
  operation: 'pay' | 'paySwiping',
  options: Pick<SimulateOptions, 'seeds' | 'faults' | 'onlyFaults'> & {
    /** @defaultValue 'each order is charged once' */
    readonly invariant?: keyof typeof invariants
  },
): Promise<SimulationResult> {
  const { invariant = 'each order is charged once', ...rest } = options
  return simulate(shopping, {
    ...rest,
    workload: async (world) =>
      world.concurrently(ORDERS, async (n) => {
        await postUntilAccepted(world, 'till', {
          path: `/till/${operation}`,
          body: { orderId: `o${n}` },
        })
      }),
    finally: { [invariant]: invariants[invariant] },
  })
}
