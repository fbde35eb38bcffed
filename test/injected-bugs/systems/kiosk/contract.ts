/**
 * The contracts of a kiosk with customer cards and of its bookkeeping service.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

const Card = z.object({ id: z.string(), name: z.string() })
const Sale = z.object({ id: z.string(), cents: z.int().positive() })
const Price = z.object({ sku: z.string(), cents: z.int().positive() })

export const kiosk = contract('kiosk', {
  /** Creates a card. Card names are unique. */
  join: command({ input: Card, refuses: { taken: z.object({}) }, idempotencyKey: ({ id }) => id }),

  /**
   * Has no idempotency key. A retry carries the same sale ID, and the handler deduplicates by that
   * ID.
   */
  buy: command({
    input: Sale,
    refuses: { soldOut: z.object({}) },
    http: { route: 'POST /sales' },
  }),

  price: command({ input: Price.extend({ id: z.string() }), idempotencyKey: ({ id }) => id }),

  /** Returns the next page of sales after a cursor, in order. */
  page: query({
    input: z.object({ after: z.number() }),
    output: z.object({ sales: z.array(z.object({ id: z.string(), place: z.number() })) }),
  }),

  joined: event({ payload: Card, orderingKey: ({ name }) => name }),
  sold: event({ payload: Sale, orderingKey: ({ id }) => id }),
  priced: event({ payload: Price, orderingKey: ({ sku }) => sku }),
})

export const books = contract('books', {
  note: command({ input: Card, idempotencyKey: ({ id }) => id }),
})
