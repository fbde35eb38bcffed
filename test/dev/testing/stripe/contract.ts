/**
 * The part of Stripe's API that the shop uses.
 */
import { command, contract, edge } from 'holdfast/services'
import { z } from 'zod'

export const stripe = contract('stripe', {
  pay: command({
    input: z.object({
      amount: z.int(),
      currency: z.string(),
      metadata: z.object({ orderId: z.string() }),
    }),
    output: z.object({ id: z.string() }),
    refuses: { declined: z.object({ error: z.object({ type: z.literal('card_error') }) }) },
    idempotencyKey: ({ metadata }) => metadata.orderId,
    http: {
      route: 'POST /v1/payment_intents',
      form: true,
      style: 'brackets',
      errorStatus: { declined: 402 },
    },
  }),
})

export const toStripe = edge(stripe, { only: ['pay'], deadline: '3s' })
