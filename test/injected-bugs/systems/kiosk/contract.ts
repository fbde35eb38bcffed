/**
 * What may be relied on about a kiosk with customers' cards, and about its books.
 */
import { command, contract, event, query } from 'holdfast'
import { z } from 'zod'

const Card = z.object({ id: z.string(), name: z.string() })
const Sale = z.object({ id: z.string(), cents: z.int().positive() })
const Price = z.object({ sku: z.string(), cents: z.int().positive() })

export const kiosk = contract('kiosk', {
  /** A name belongs to one card. */
  join: command({ input: Card, refuses: { taken: z.object({}) }, idempotencyKey: ({ id }) => id }),

  /** Without a key: whoever asks again says which sale he means, and the kiosk knows its sales. */
  buy: command({
    input: Sale,
    refuses: { soldOut: z.object({}) },
    http: { route: 'POST /sales' },
  }),

  price: command({ input: Price.extend({ id: z.string() }), idempotencyKey: ({ id }) => id }),

  /** Some of the sales behind a place, in their order. */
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
