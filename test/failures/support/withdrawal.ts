/**
 * An accounts service with a check-then-act race: the handler reads the balance in one statement
 * and withdraws in another. There are ten accounts with 100 cents each. The isolation level decides
 * whether they can be overdrawn.
 */
import {
  command,
  contract,
  service,
  sql,
  system,
  type Service,
  type System,
} from 'holdfast/services'
import type { TransactionIsolation } from '../../../src/core/model/executor.ts'
import { z } from 'zod'

/** The migrations folder of the accounts service. */
export const accountTables: URL = new URL('./accounts/', import.meta.url)

/** The contract of the accounts service. A withdrawal runs once per ID or is refused. */
export const accounts = contract('accounts', {
  withdraw: command({
    input: z.object({ id: z.string(), account: z.string(), cents: z.int().positive() }),
    refuses: { insufficientFunds: z.object({ cents: z.int() }) },
    idempotencyKey: ({ id }) => id,
  }),
})

/** A hook between the check and the update, which a test uses to make two transactions overlap. */
export type AfterCheck = () => Promise<void>

/** Builds the accounts service with the given isolation level. */
export function buildAccounts(
  isolation: TransactionIsolation,
  afterCheck: AfterCheck = async () => undefined,
): { readonly service: Service; readonly system: System } {
  const accountsService = service(accounts, sql({ migrations: accountTables, isolation }), {
    handlers: {
      withdraw: async ({ tx, input, refuse }) => {
        const { id, account, cents } = input
        const { rows } = await tx.query<{ cents: number }>(
          'select cents from account where id = $1',
          [account],
        )
        const balance = rows[0]?.cents ?? 0
        if (balance < cents) return refuse.insufficientFunds({ cents: balance })
        await afterCheck()
        await tx.query('update account set cents = cents - $1 where id = $2', [cents, account])
        await tx.query('insert into withdrawal (id, cents) values ($1, $2)', [id, cents])
        return undefined
      },
    },
  })
  return { service: accountsService, system: system('banking', { services: [accountsService] }) }
}
