/**
 * The ledger: read replicas, a stream that it offers to followers, and the steps of the wallets' workflow.
 */
import { type SqlExecutor, subscribe } from 'holdfast'
import { requirePrincipal, service, sql } from 'holdfast/services'
import { stream } from 'holdfast/event-sourcing'
import { selectRecords } from 'holdfast/reconciliation'
import {
  amountsIn,
  authenticate,
  isFrozen,
  ledger,
  setFrozen,
  STREAM_ID,
  TENANT_ROLE,
  wallets,
} from './contracts.ts'
import { durability } from './profile.ts'

/** Faults can keep a tenant frozen for long, and its events must arrive soon afterwards. */
const RETRY = { maxAttempts: 1_000, maxDelay: '5s' } as const

/** The subscriber does not book this deposit, so the reconciliation must. */
export const FORGOTTEN_ID = 'deposit-0'

/** The ledger declines this payout, so its workflow must release the hold. */
export const DECLINED_ID = 'payout-1'

const account = stream('account', {
  events: [ledger.entered],
  initial: (): number[] => [],
  evolve: (amounts, { data }) => [...amounts, data.cents],
})

async function failIfFrozen(tx: SqlExecutor): Promise<void> {
  if (await isFrozen(tx)) throw new Error('the tenant is frozen')
}

async function recordHold(tx: SqlExecutor, id: string, status: string): Promise<void> {
  await tx.query('insert into hold (id, status) values ($1, $2)', [id, status])
}

const database = sql({ migrations: new URL('./ledger/', import.meta.url), durability })

export const ledgerService = service(ledger, database, {
  authenticate,
  authorize: {
    freeze: 'authenticated',
    addNote: 'authenticated',
    notes: 'authenticated',
    entries: 'authenticated',
  },
  tenancy: { role: TENANT_ROLE, withoutTenant: ['bookings', 'bookMissing', 'history'] },
  streams: [account],
  subscriptions: [
    subscribe(
      wallets.changed,
      async ({ tx, streams, event: data }) => {
        await failIfFrozen(tx)
        await streams.append(
          account,
          STREAM_ID,
          { type: 'entered', data },
          { expectedVersion: 'any' },
        )
      },
      { retry: RETRY },
    ),
    subscribe(
      wallets.deposited,
      async ({ tx, event: { id, cents } }) => {
        await failIfFrozen(tx)
        if (id === FORGOTTEN_ID) return
        tx.defer('insert into booking (id, cents) values ($1, $2) on conflict do nothing', [
          id,
          cents,
        ])
      },
      { concurrency: 4, retry: RETRY },
    ),
  ],
  handlers: {
    async hold({ tx, emit, principal, input }) {
      await failIfFrozen(tx)
      await recordHold(tx, input.id, 'held')
      emit.approved({ ...input, tenant: requirePrincipal(principal).tenant })
    },
    release: ({ tx, input }) => recordHold(tx, input.id, 'released'),
    async settle({ tx, input, refuse }) {
      if (input.id === DECLINED_ID) return refuse.declined({})
      return recordHold(tx, input.id, 'settled')
    },
    async bookMissing({ tx, input }) {
      await tx.query('select book_for($1, $2, $3)', [input.tenant, input.id, input.cents])
    },
    freeze: ({ tx, input }) => setFrozen(tx, input),
    async addNote({ tx, input }) {
      await tx.query('insert into note (id, cents) values ($1, $2)', [input.id, input.cents])
    },
    notes: ({ tx }) => amountsIn(tx, 'note'),
    entries: async ({ streams }) => (await streams.read(account, STREAM_ID)).state,
    bookings: selectRecords(
      `select tenant || '/' || id as key, cents as value from all_bookings()`,
    ),
    history: ({ streams, input }) => streams.feed(account, input),
  },
})
