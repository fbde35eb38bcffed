/**
 * A box office that gives each ticket a unique number.
 */
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export const office = contract('office', {
  buy: command({
    input: z.object({ id: z.string() }),
    output: z.object({ number: z.int() }),
    idempotencyKey: ({ id }) => id,
  }),
})

/** Tickets that this process has sold. */
let sold = 0

const officeService = service(
  office,
  sql({ migrations: new URL('./migrations/', import.meta.url) }),
  {
    handlers: {
      buy: async ({ tx, input }) => {
        sold += 1
        const { rows } = await tx.query<{ number: number }>(
          'insert into ticket (id) values ($1) returning number',
          [input.id],
        )
        return { number: rows[0]?.number ?? sold }
      },
    },
  },
)

export const tickets = system('tickets', { services: [officeService] })
