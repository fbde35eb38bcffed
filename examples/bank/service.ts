/**
 * The bank service.
 *
 * By default, a transfer checks and debits the balance in one statement. A concurrent transfer
 * waits for the row lock and then sees the new balance. See `transfers.ts` for the alternatives,
 * including one that loses updates.
 */
import { type Service, service, sql } from 'holdfast'
import { type MoveMoney, moveAtomically } from './transfers.ts'
import { bank } from './contract.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** Creates the bank service with the given transfer implementation. */
export function createBankService(moveMoney: MoveMoney): Service {
  return service(bank, database, {
    authorize: { transfer: 'anyone', balance: 'anyone' },
    handlers: {
      transfer: async ({ tx, input, refuse }) => {
        const { id, source, target, cents } = input
        if (!(await moveMoney(tx, input))) return refuse.insufficientFunds({ source })
        await tx.query(
          'insert into transfers (id, source, target, cents) values ($1, $2, $3, $4)',
          [id, source, target, cents],
        )
        return { id }
      },

      balance: async ({ tx, input }) => {
        const { rows } = await tx.query<{ cents: number }>(
          'select cents from accounts where id = $1',
          [input.account],
        )
        return { cents: rows[0]?.cents ?? 0 }
      },
    },
  })
}

export const bankService = createBankService(moveAtomically)
