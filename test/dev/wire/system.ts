/**
 * A Holdfast service and a foreign one with calls, events and users in both directions.
 */
import { event, subscribe, withPrepare } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  query,
  service,
  sql,
  system,
} from 'holdfast/services'
import { foreignService } from 'holdfast/auth'
import { z } from 'zod'

const principal = z.object({ id: z.string(), tenant: z.string() })
const Entry = z.object({ account: z.string(), cents: z.int() })
const operations = {
  add: command({
    input: Entry,
    refuses: { tooLarge: z.object({}) },
    idempotencyKey: 'from-caller',
  }),
  remove: compensation('add'),
  added: event({ payload: Entry, orderingKey: ({ account }) => account }),
}

export const legacy = contract('legacy', operations, { principal })
export const ledger = contract(
  'ledger',
  {
    ...operations,
    forward: command({ input: Entry }),
    total: query({ input: z.string(), output: z.int() }),
  },
  { principal },
)

const toLegacy = edge(legacy, { only: 'all', deadline: '2s' })
const INSERT = 'insert into entries values ($1, $2)'

export const ledgerService = service(
  ledger,
  sql({ migrations: new URL('./migrations/', import.meta.url) }),
  {
    uses: [toLegacy],
    handlers: {
      add: async ({ tx, input: { account, cents }, refuse }) => {
        await tx.query(INSERT, [account, cents])
        return cents > 100 ? refuse.tooLarge({}) : undefined
      },
      remove: async ({ tx, input }) => {
        await tx.query(INSERT, [input.account, -input.cents])
      },
      forward: withPrepare(
        async ({ call, input }) => call(toLegacy.add, input),
        ({ emit, input }) => {
          emit.added(input)
        },
      ),
      total: async ({ tx, input }) => {
        const { rows } = await tx.query<{ sum: number | null }>(
          'select sum(cents)::int from entries where account = $1',
          [input],
        )
        return rows[0]?.sum ?? 0
      },
    },
    subscriptions: [
      subscribe(legacy.added, async ({ tx, event: { account, cents } }) => {
        await tx.query(INSERT, [account, cents])
      }),
    ],
  },
)

export const legacyService = foreignService(legacy, {
  language: 'Java',
  uses: [edge(ledger, { only: ['add', 'remove', 'total'], deadline: '2s' })],
  subscribesTo: [ledger.added],
})

export const mixed = system('mixed', { services: [ledgerService], external: [legacyService] })
