/**
 * The contract of the external payment provider. It describes the provider's existing HTTP API.
 */
import { command, contract } from 'holdfast'
import { z } from 'zod'

export const provider = contract('provider', {
  charge: command({
    input: z.object({ orderId: z.uuid(), cents: z.int().positive() }),
    output: z.object({ chargeId: z.string() }),
    refuses: {
      declined: z.object({ code: z.literal('card_declined'), reason: z.string().max(200) }),
    },
    idempotencyKey: (charge) => charge.orderId,
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),
})
