/**
 * A small `payments` service for the call edge tests. It has one operation of each kind that an
 * edge treats differently.
 */
import { z } from 'zod'
import { withPrepare } from '../../src/core/model/handler.ts'
import { command, contract, query } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { sql, type SqlExecutor } from '../../src/core/model/executor.ts'
import { system, type System } from '../../src/services/model/system.ts'

const Charge = z.object({ orderId: z.string(), cents: z.number().int() })

/** The contract of `payments`. */
export const payments = contract('payments', {
  authorize: command({
    input: Charge,
    output: z.object({ authId: z.string() }),
    refuses: { declined: z.object({ reason: z.string() }) },
    idempotencyKey: ({ orderId }) => orderId,
    idempotencyScope: 'service',
    http: { route: 'PUT /authorizations/:orderId', status: 201 },
  }),
  pay: command({
    input: Charge,
    output: z.object({ count: z.number() }),
    idempotencyKey: 'from-caller',
  }),
  ping: command({ input: z.object({}), output: z.object({ count: z.number() }) }),
  balance: query({
    input: z.object({ account: z.string() }),
    output: z.object({ cents: z.number().int() }),
    http: { route: 'GET /accounts/:account' },
  }),
})

/** The edge over which callers use `payments`. */
export const pay = edge(payments, { only: 'all', deadline: '1s' })

const audits = contract('audits', {
  check: query({ input: z.object({ orderId: z.string() }), output: z.object({ ok: z.boolean() }) }),
  note: command({
    input: z.object({ orderId: z.string() }),
    idempotencyKey: ({ orderId }) => orderId,
  }),
})

/** The edge over which `payments` calls `audits`. */
export const audit = edge(audits, {
  only: 'all',
  deadline: '1s',
  ops: { check: { retry: { maxAttempts: 1 } } },
})

/** Hooks with which a test changes or breaks individual handlers. */
export interface PaymentsHooks {
  /** Runs in `authorize` after the row is written and before the handler returns. */
  readonly afterAuthorize?: () => Promise<void>
  /** Replaces the result of `ping`. */
  readonly pong?: () => unknown
  /** Replaces the result of `balance`. */
  readonly balance?: () => unknown
  /** Runs in the prepare step of `pay`. */
  readonly beforePay?: (
    call: Parameters<Parameters<typeof withPrepare>[0]>[0]['call'],
  ) => Promise<unknown>
}

/** The SQL that creates the service's tables. */
export const paymentsTables = `
create table charge (n serial primary key, order_id text not null, cents int not null check (cents < 1000000));
create table ping (n serial primary key);`

/** The SQL that empties the service's tables and its inbox. */
export const truncatePayments = 'truncate charge, ping, hf.inbox restart identity'

/** Builds the service. It declines charges over 100,000 cents after writing their row. */
export function paymentsService(hooks: PaymentsHooks = {}): Service {
  const { afterAuthorize, pong, balance, beforePay } = hooks
  return service(payments, sql({ migrations: new URL('file:///nowhere/') }), {
    uses: [audit],
    authorize: { authorize: 'anyone', balance: 'anyone' },
    handlers: {
      authorize: async ({ tx, input, refuse }) => {
        const { rows } = await tx.query<{ n: number }>(
          'insert into charge (order_id, cents) values ($1, $2) returning n',
          [input.orderId, input.cents],
        )
        await afterAuthorize?.()
        if (input.cents > 100_000) return refuse.declined({ reason: 'over the limit' })
        return { authId: `a${rows[0]?.n}` }
      },
      pay: withPrepare(
        async ({ call }) => beforePay?.(call),
        async ({ tx, input }) => {
          await tx.query('insert into charge (order_id, cents) values ($1, $2)', [
            input.orderId,
            input.cents,
          ])
          return count(await tx.query<{ count: number }>('select count(*)::int from charge'))
        },
      ),
      ping: async ({ tx }) => {
        await tx.query('insert into ping default values')
        // Some tests need a handler that violates its contract.
        if (pong !== undefined) return pong() as { count: number }
        return count(await tx.query<{ count: number }>('select count(*)::int from ping'))
      },
      balance: ({ tx, input }) => (balance?.() ?? sumCharges(tx, input)) as Promise<Balance>,
    },
  })
}

interface Balance {
  readonly cents: number
}

async function sumCharges(db: SqlExecutor, input: { readonly account: string }): Promise<Balance> {
  const { rows } = await db.query<{ cents: number }>(
    'select coalesce(sum(cents), 0)::int as cents from charge where order_id = $1',
    [input.account],
  )
  return { cents: rows[0]?.cents ?? 0 }
}

function count({ rows }: { readonly rows: readonly { count: number }[] }): { count: number } {
  return { count: rows[0]?.count ?? 0 }
}

/** Builds a system that contains only `payments` and its dependency `audits`. */
export function paymentsSystem(provider: Service): System {
  const auditor = service(audits, sql({ migrations: new URL('file:///nowhere/') }), {
    handlers: { check: () => ({ ok: true }), note: () => undefined },
  })
  return system('shop', { services: [provider, auditor] })
}
