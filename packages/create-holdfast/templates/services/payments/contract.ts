import { command, contract } from 'holdfast/services'
import { z } from 'zod'

/** The part of a payment provider's HTTP API that this system uses. */
export const payments = contract('payments', {
  charge: command({
    input: z.object({ orderId: z.string(), cents: z.int().positive() }),
    output: z.object({ chargeId: z.string() }),
    refuses: { declined: z.object({ reason: z.string() }) },
    // Sent as the Idempotency-Key header, so that a retry does not charge the card again.
    idempotencyKey: (charge) => charge.orderId,
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),
})
