/**
 * The contracts of the combined system, and what its services have in common.
 */
import { event, type SqlExecutor } from 'holdfast'
import { command, compensation, contract, query } from 'holdfast/services'
import { streamHistory } from 'holdfast/event-sourcing'
import { recordsQuery } from 'holdfast/reconciliation'
import { jwt } from 'holdfast/jwt'
import { z } from 'zod'
import { retention } from './profile.ts'

/** Release 2 adds a schedule, a follower and a second version of the projection. */
export type Release = 1 | 2

/** The ID of each tenant's only stream, in both services that have streams. */
export const STREAM_ID = 'main'

export const TENANT_ROLE = 'combined_tenant'

export const authenticate = jwt({
  audience: 'combined',
  toPrincipal: ({ sub, org }) => ({ id: sub, tenant: org }),
})

const principal = z.object({ id: z.string(), tenant: z.string() })
const keyed = { idempotencyKey: 'from-caller', retention } as const
const orderingKey = (): string => STREAM_ID

const Empty = z.object({})
const Amount = z.object({ id: z.string(), cents: z.int() })
const Frozen = z.object({ isFrozen: z.boolean() })
export const OwnedAmount = Amount.extend({ tenant: z.string() })

export const wallets = contract(
  'wallets',
  {
    deposit: command({ input: Amount, ...keyed, http: { route: 'POST /deposits' } }),
    payOut: command({ input: Amount, ...keyed, http: { route: 'POST /payouts' } }),
    freeze: command({ input: Frozen, http: { route: 'PUT /wallets/frozen' } }),
    overview: query({
      input: Empty,
      output: z.object({ deposits: z.array(z.int()), payouts: z.record(z.string(), z.string()) }),
      http: { route: 'GET /overview' },
    }),
    balance: query({ input: Empty, output: z.int(), http: { route: 'GET /balance' } }),
    allDeposits: query({ input: Empty, output: z.array(OwnedAmount) }),

    changed: event({ payload: Amount, orderingKey }),
    deposited: event({ payload: Amount }),
    reminded: event({ payload: OwnedAmount }),
  },
  { principal },
)

export const ledger = contract(
  'ledger',
  {
    hold: command({ input: Amount, ...keyed }),
    release: compensation('hold'),
    settle: command({ input: Amount, refuses: { declined: Empty }, ...keyed }),
    bookMissing: command({ input: OwnedAmount, ...keyed }),
    freeze: command({ input: Frozen, http: { route: 'PUT /ledger/frozen' } }),
    addNote: command({ input: Amount, ...keyed, http: { route: 'POST /notes' } }),
    notes: query({
      input: Empty,
      output: z.array(z.int()),
      freshness: 'read-your-writes',
      http: { route: 'GET /notes' },
    }),
    entries: query({
      input: Empty,
      output: z.array(z.int()),
      freshness: 'eventual',
      http: { route: 'GET /entries' },
    }),
    bookings: recordsQuery(),
    history: streamHistory(),

    entered: event({ payload: Amount, orderingKey }),
    approved: event({ payload: OwnedAmount }),
  },
  { principal },
)

export const reports = contract('reports', {}, { principal })

/** Events and workflow steps of a frozen tenant fail. Only the hostile tenant freezes itself. */
export async function isFrozen(tx: SqlExecutor): Promise<boolean> {
  return (await tx.query('select from frozen')).rowCount > 0
}

export async function setFrozen(tx: SqlExecutor, input: z.infer<typeof Frozen>): Promise<void> {
  await tx.query(
    input.isFrozen
      ? 'insert into frozen default values on conflict do nothing'
      : 'delete from frozen',
  )
}

/** Returns the column `cents` of a table. Row-level security is the only filter. */
export async function amountsIn(tx: SqlExecutor, table: string): Promise<number[]> {
  const { rows } = await tx.query<{ cents: number }>(`select cents from ${table} order by cents`)
  return rows.map(({ cents }) => cents)
}
