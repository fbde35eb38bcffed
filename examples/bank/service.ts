/**
 * The bank service.
 *
 * Accounts are event-sourced. By default, a transfer locks both streams, so a concurrent transfer
 * waits and then sees the new balance. See `transfers.ts` for the alternatives, including one that
 * loses updates.
 */
import { type Service, service, sql } from 'holdfast/services'
import { account } from './account.ts'
import { type MoveMoney, moveWithLock } from './transfers.ts'
import { turnover } from './turnover.ts'
import { bank } from './contract.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** Creates the bank service with the given transfer implementation. */
export function createBankService(moveMoney: MoveMoney): Service {
  return service(bank, database, {
    streams: [account],
    projections: [turnover],
    authorize: { transfer: 'anyone', balance: 'anyone', statement: 'anyone', turnover: 'anyone' },
    handlers: {
      transfer: async ({ tx, streams, input, refuse }) => {
        const { id, source, target, cents } = input
        if (!(await moveMoney({ tx, streams, input }))) return refuse.insufficientFunds({ source })
        await tx.query(
          'insert into transfers (id, source, target, cents) values ($1, $2, $3, $4)',
          [id, source, target, cents],
        )
        return { id }
      },

      balance: async ({ streams, input }) => {
        const { state, version } = await streams.read(account, input.account, {
          version: input.version,
        })
        return { cents: state.cents, version }
      },

      turnover: async ({ tx, projections }) => {
        const version = await projections.version('turnover')
        const { rows } = await tx.query<{ account: string; debited: number; credited: number }>(
          `select account, debited::float8, credited::float8 from turnover_v${version}
           order by debited + credited desc, account`,
        )
        return rows
      },

      statement: async ({ streams, input }) => {
        const { events, next } = await streams.history(account, input.account, {
          after: input.after,
        })
        const entries = events.map(({ type, version, data: { transferId, cents } }) => ({
          version,
          transferId,
          cents: type === 'debited' ? -cents : cents,
        }))
        return { entries, next }
      },
    },
  })
}

export const bankService = createBankService(moveWithLock)
