/**
 * A service whose queries differ only in their consistency level, for the tests of C5 and of the
 * simulator's replicas.
 */
import { event } from 'holdfast'
import {
  command,
  contract,
  type DatabaseOptions,
  query,
  service,
  sql,
  system,
} from 'holdfast/services'
import type { ResolvedFreshness } from 'holdfast/internal'
import { z } from 'zod'

const count = (freshness: ResolvedFreshness) =>
  query({ input: z.object({}), output: z.int(), freshness })

/** Builds a shop in which `sold` and `poster` both count the tickets, at the given levels. */
export function buildTicketShop(
  levels: { readonly sold: ResolvedFreshness; readonly poster?: ResolvedFreshness },
  options: Pick<DatabaseOptions, 'isolation' | 'durability'> = {},
) {
  const tickets = contract('tickets', {
    sell: command({ input: z.object({ id: z.string() }), idempotencyKey: ({ id }) => id }),
    issued: event({ payload: z.object({ id: z.string() }) }),
    sold: count(levels.sold),
    poster: count(levels.poster ?? levels.sold),
  })
  const database = sql({ migrations: new URL('./ticket-migrations/', import.meta.url), ...options })
  const COUNT = 'select count(*)::int as sold from ticket'
  const ticketsService = service(tickets, database, {
    handlers: {
      sell: async ({ tx, input, emit }) => {
        await tx.query('insert into ticket values ($1)', [input.id])
        emit.issued(input)
      },
      sold: async ({ tx }) => Number((await tx.query(COUNT)).rows[0]?.['sold']),
      poster: async ({ tx }) => Number((await tx.query(COUNT)).rows[0]?.['sold']),
    },
  })
  return { tickets, ticketsService, shop: system('shop', { services: [ticketsService] }) }
}
