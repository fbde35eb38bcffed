/**
 * Declarations that must compile. They use each feature of the model's types once.
 *
 * Running `tsc` is the test. The counterpart is `illegal.ts`, and both use the contracts in
 * `contracts.ts`.
 */
import { type Duration, withPrepare, subscribe } from 'holdfast'
import {
  type Contract,
  type Outcome,
  type Service,
  edge,
  external,
  service,
  sql,
  system,
} from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import { orders, payments } from './contracts.ts'

interface Tables {
  readonly orders: { readonly id: string; readonly cents: number; readonly status: string }
}

const migrations = new URL('file:///migrations/')

const pay = edge(payments, {
  only: 'all',
  deadline: '3s',
  ops: {
    authorize: { retry: { maxAttempts: 3 }, deadline: '800ms', fallback: { authId: 'none' } },
    release: { retry: { maxAttempts: 5 } },
    capture: { retry: { maxAttempts: 2 } },
    balance: { hedge: '80ms', cache: { maxAge: '1s' }, retry: { maxAttempts: 2 } },
  },
})

/** A query builder's type is inferred for `tx` in plain handlers, `withPrepare` and `subscribe`. */
export const ordersService: Service = service(orders, kysely<Tables>({ migrations }), {
  uses: [pay],
  authorize: { place: 'anyone' },
  handlers: {
    place: async ({ tx, input, emit, refuse, idempotencyKey }) => {
      if (input.cents > 100_000) return refuse.tooMuch({ limitCents: 100_000 })
      await tx
        .insertInto('orders')
        .values({ id: input.orderId, cents: input.cents, status: idempotencyKey ?? 'pending' })
        .execute()
      emit.placed(input)
      return { status: 'pending' }
    },
    get: withPrepare(
      async ({ input, call, signal }) =>
        signal.aborted ? undefined : call(pay.balance, { account: input.orderId }),
      async ({ tx, input, prepared }) => {
        const row = await tx
          .selectFrom('orders')
          .select('status')
          .where('id', '=', input.orderId)
          .executeTakeFirstOrThrow()
        return { status: `${row.status} ${prepared?.cents ?? 0}` }
      },
    ),
  },
  subscriptions: [
    subscribe(payments.authorized, async ({ tx, event, emit }) => {
      await tx.updateTable('orders').set({ status: 'paid' }).where('id', '=', event.id).execute()
      emit.placed({ orderId: event.id, cents: 1 })
    }),
  ],
})

/**
 * A service that uses plain SQL, with a handler that makes a call in its prepare step and inspects
 * the outcome.
 */
export const paymentsService: Service = service(payments, sql({ migrations }), {
  uses: [pay],
  handlers: {
    authorize: withPrepare(
      async ({ input, call }) => describeOutcome(await call.outcome(pay.authorize, input)),
      async ({ tx, input, prepared, refuse, emit }) => {
        await tx.query('insert into charges values ($1, $2)', [input.orderId, prepared])
        emit.authorized({ id: input.orderId })
        return input.cents > 0 ? { authId: prepared } : refuse.declined({ reason: prepared })
      },
    ),
    release: async ({ tx, input }) => {
      await tx.query('delete from charges where id = $1', [input.orderId])
    },
    refund: () => {},
    capture: ({ idempotencyKey }) => {
      if (idempotencyKey === undefined) throw new Error('the caller must supply an idempotency key')
    },
    balance: async ({ tx, input }) => {
      const { rows } = await tx.query<{ readonly cents: number }>('select $1', [input.account])
      return { cents: rows[0]?.cents ?? 0 }
    },
  },
  subscriptions: [
    subscribe(
      orders.placed,
      withPrepare(
        async ({ event, id, call }) => call(pay.authorize, event, { idempotencyKey: id }),
        async ({ event, prepared, emit }) =>
          emit.authorized({ id: event.orderId + prepared.authId }),
      ),
    ),
  ],
})

/** Handles all four outcome kinds. Omitting a case would be a compile error. */
export function describeOutcome(outcome: Outcome<typeof payments.authorize>): string {
  if (outcome.kind === 'ok') return outcome.degraded ? '' : outcome.value.authId
  if (outcome.kind === 'refused') return outcome.refusal.data.reason
  return outcome.error.code
}

/** Each form of a duration. */
export const durations: readonly Duration[] = [
  '800ms',
  '1.5s',
  '10m',
  '24h',
  '7d',
  '2 weeks',
  '1h30m',
  '1 hour 30 minutes',
  'PT5M',
  5_000,
]

/** Every contract is assignable to `Contract`, so it can be declared as an external service. */
export function declare(contract: Contract): void {
  system('shop', { services: [ordersService, paymentsService], external: [external(contract)] })
}
