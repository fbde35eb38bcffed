/**
 * A checkout workflow with every form of compensation, into which one realistic bug can be built.
 */
import { workflow } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  Refused,
  service,
  sql,
  system,
} from 'holdfast/services'
import type { FaultKind, Scenario, SimulationResult } from 'holdfast-dev/sim'
import { z } from 'zod'

/** The mistakes that `createCheckout` can make. */
export type Bug =
  | 'releases-wrong-amount'
  | 'no-local-compensation'
  | 'compensation-throws'
  | 'refund-keyed-by-customer'
  | 'refusal-after-pivot'

const Order = z.object({ orderId: z.string(), amount: z.int() })
const Refund = z.object({ orderId: z.string(), customer: z.string() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const BOOK = 'insert into ledger values ($1, $2)'

/** The service that runs the workflow. */
export const shop = contract('shop', {
  place: command({ input: Order, idempotencyKey: (o) => o.orderId }),
})

/** Creates the contract of the service that the workflow calls. */
export function createPartnerContract(bug?: Bug) {
  const keyed = { input: Order, idempotencyKey: 'from-caller' } as const
  return contract('partner', {
    reserve: command({
      ...keyed,
      refuses: { soldOut: z.object({ left: z.int().min(3), until: z.date(), mail: z.email() }) },
    }),
    release: compensation('reserve'),
    charge: command({
      ...keyed,
      idempotencyKey: (order) => order.orderId,
      refuses: { declined: z.object({}) },
    }),
    refund: command({
      input: Refund,
      idempotencyKey: (each) => (bug === 'refund-keyed-by-customer' ? each.customer : each.orderId),
    }),
    ship: command({ ...keyed, refuses: { noAddress: z.object({}) } }),
    notify: command({ ...keyed, refuses: { unsubscribed: z.object({}) } }),
  })
}

function createPartner(bug: Bug | undefined) {
  const partner = createPartnerContract(bug)
  const partnerService = service(partner, database, {
    handlers: {
      reserve: async ({ tx, input }) =>
        void (await tx.query(BOOK, [`stock ${input.orderId}`, input.amount])),
      release: async ({ tx, input }) => {
        const amount = bug === 'releases-wrong-amount' ? 1 : input.amount
        await tx.query(BOOK, [`stock ${input.orderId}`, -amount])
      },
      charge: async ({ tx, input }) =>
        void (await tx.query(BOOK, [`card ${input.orderId}`, input.amount])),
      refund: async ({ tx, input }) => void (await tx.query(BOOK, [`card ${input.orderId}`, -5])),
      ship: async ({ tx, input }) =>
        void (await tx.query(BOOK, [`parcel ${input.orderId}`, input.amount])),
      notify: () => {},
    },
  })
  return {
    partnerService,
    api: edge(partner, {
      only: ['reserve', 'release', 'charge', 'refund', 'ship', 'notify'],
      deadline: '1s',
    }),
  }
}

/** Creates the system, which is correct unless it is given a bug. */
export function createCheckout(bug?: Bug) {
  const { partnerService, api } = createPartner(bug)
  const checkout = workflow(shop, database, {
    name: 'checkout',
    input: Order,
    id: ({ orderId }) => orderId,
    async run(w, order) {
      const { orderId } = order
      await w.call('reserve', api.reserve, order, { compensate: api.release })
      await w.call('charge', api.charge, order, {
        compensate: { call: api.refund, input: () => ({ orderId, customer: 'ada' }) },
      })
      await w.transaction(
        'points',
        async ({ tx }) => void (await tx.query(BOOK, [orderId, 5])),
        bug === 'no-local-compensation'
          ? {}
          : {
              compensate: async ({ tx }) => {
                if (bug === 'compensation-throws') throw new RangeError('points cannot be negative')
                await tx.query(BOOK, [orderId, -5])
              },
            },
      )
      await w.call('ship', api.ship, order, { pivot: true })
      try {
        await w.call('notify', api.notify, order, { compensate: false })
      } catch (error) {
        if (bug === 'refusal-after-pivot' || !(error instanceof Refused)) throw error
      }
    },
  })
  const shopService = service(shop, database, {
    uses: [api],
    workflows: [checkout],
    handlers: {
      place: async ({ input, workflows }) => void (await workflows.start(checkout, input)),
    },
  })
  return system('checkout', { services: [shopService, partnerService] })
}

/** The faults that are directed at steps. */
export const WORKFLOW_FAULTS: readonly FaultKind[] = [
  'workflow-refusal',
  'workflow-response-loss',
  'workflow-crash',
  'workflow-cancel',
  'workflow-late-call',
]

/** Lists the cases that apply to a step, but never happened. */
export function listGaps({ workflows }: SimulationResult): readonly string[] {
  return workflows
    .flatMap(({ steps }) => steps)
    .flatMap(({ step, cases }) =>
      cases.filter(({ status }) => status === 'not-covered').map((each) => `${step} ${each.case}`),
    )
}

const ORDERS = 4

/** Places some orders. Each must end with all of its bookings or with none. */
export const scenario: Scenario = {
  workload: async (w) =>
    w.concurrently(ORDERS, async (n) =>
      w.retryUntilResolved(async () =>
        w.client(shop).place.outcome({ orderId: `o${n}`, amount: 5 }),
      ),
    ),
  finally: {
    'each order is booked completely or not at all': async (check) => {
      const balances = async (name: string): Promise<Map<unknown, unknown>> => {
        const rows = await check.sql(name)`select order_id, sum(amount)::int from ledger group by 1`
        return new Map(rows.map((row) => [row['order_id'], row['sum']]))
      }
      const all = new Map([...(await balances('shop')), ...(await balances('partner'))])
      return Array.from({ length: ORDERS }, (_, n) => `o${n}`).every((id) =>
        [id, `stock ${id}`, `card ${id}`].every(
          (key) => (all.get(key) ?? 0) === (all.get(`parcel ${id}`) ?? 0),
        ),
      )
    },
  },
}
