/**
 * A ledger whose leader imports one numbered line from a bank in each round. It also reports its
 * token to the bank, and requests one payout per round.
 */
import { event, type SqlExecutor, subscribe, withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  query,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import { acceptToken, type Leader, leader } from 'holdfast/leaders'
import { z } from 'zod'

const Line = z.object({ n: z.int() })

export const bank = contract('bank', {
  statements: query({ input: z.object({ after: z.int() }), output: Line }),
  report: command({ input: z.object({ token: z.string() }) }),
  pay: command({ input: Line, idempotencyKey: 'from-caller' }),
})

export const ledger = contract('ledger', {
  booked: event({ payload: Line, orderingKey: () => 'all' }),
})

export const toBank = edge(bank, { deadline: '60s', only: 'all' })

export const ledgerDatabase = sql({ migrations: new URL('./ledger/', import.meta.url) })

/** The number of lines that the bank has. */
export const LINES = 6

const importStatements: Leader<typeof ledger, SqlExecutor> = leader(
  'statements',
  {
    ttl: '3s',
    every: '500ms',
    cursor: z.int(),
    uses: [toBank.statements, toBank.pay, { operation: toBank.report, tokenField: 'token' }],
  },
  withPrepare(
    async ({ call, cursor = 0, lease }) => {
      if (cursor >= LINES) return undefined
      const line = await call(toBank.statements, { after: cursor })
      await call(toBank.pay, line)
      await call(toBank.report, { token: String(lease.token) })
      return line
    },
    async ({ tx, prepared, emit, lease }) => {
      if (prepared === undefined) return undefined
      await tx.query('insert into line (n, token) values ($1, $2)', [
        prepared.n,
        String(lease.token),
      ])
      emit.booked(prepared)
      return prepared.n
    },
  ),
)

/** Builds the system. Without `checksToken`, the bank accepts reports from any leader. */
export function createBooks({ checksToken = true, leaders = [importStatements] } = {}): System {
  const bankService = service(bank, sql({ migrations: new URL('./bank/', import.meta.url) }), {
    handlers: {
      statements: ({ input }) => ({ n: input.after + 1 }),
      report: async ({ tx, input: { token } }) => {
        if (checksToken) await acceptToken(tx, { name: 'statements', token })
        await tx.query('insert into report (token) values ($1)', [token])
      },
      pay: async ({ tx, input }) => {
        await tx.query('insert into payout (n) values ($1)', [input.n])
      },
    },
    subscriptions: [
      subscribe(ledger.booked, async ({ tx, event: { n } }) => {
        await tx.query('insert into booked (n) values ($1)', [n])
      }),
    ],
  })
  const ledgerService = service(ledger, ledgerDatabase, { handlers: {}, uses: [toBank], leaders })
  return system('books', { services: [ledgerService, bankService] })
}
