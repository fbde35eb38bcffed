/**
 * The system used by the simulator's own tests: a bank, and an audit service that subscribes to
 * deposits.
 *
 * `deposit` has an idempotency key and is safe to retry. `tick` has none, and represents a handler
 * that was written without considering a lost response.
 */
import { event, subscribe } from 'holdfast'
import { command, contract, service, sql, system, type System } from 'holdfast/services'
import { z } from 'zod'

const Deposit = z.object({ id: z.string(), cents: z.int() })

/** The bank's contract. */
export const bank = contract('bank', {
  deposit: command({ input: Deposit, idempotencyKey: (deposit) => deposit.id }),
  tick: command({ input: z.object({}), http: { route: 'POST /tick' } }),
  deposited: event({ payload: Deposit, orderingKey: (deposit) => deposit.id }),
})

/** The audit service's contract, which is empty because the service only consumes events. */
export const audit = contract('audit', {})

/** The bank alone. */
export const bankService = service(
  bank,
  sql({ migrations: new URL('./bank/migrations/', import.meta.url) }),
  {
    authorize: { tick: 'anyone' },
    handlers: {
      deposit: async ({ tx, input, emit }) => {
        await tx.query('insert into deposit (id, cents) values ($1, $2)', [input.id, input.cents])
        emit.deposited(input)
      },
      tick: async ({ tx }) => {
        await tx.query('update meter set ticks = ticks + 1')
      },
    },
  },
)

const auditService = service(
  audit,
  sql({ migrations: new URL('./audit/migrations/', import.meta.url) }),
  {
    handlers: {},
    subscriptions: [
      subscribe(bank.deposited, async ({ tx, event: { id, cents } }) => {
        await tx.query('insert into seen (id, cents) values ($1, $2)', [id, cents])
      }),
    ],
  },
)

/** The bank and the audit service. */
export const smallSystem: System = system('small', { services: [bankService, auditService] })

/** Waits for `ms` milliseconds on the clock of the calling simulated process. */
export async function sleep(ms: number): Promise<void> {
  await new Promise<void>((resolve) => void setTimeout(resolve, ms))
}
