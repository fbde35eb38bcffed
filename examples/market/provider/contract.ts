/**
 * The contract of the external payment provider. It describes the provider's existing HTTP API.
 */
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

const Amount = z.object({ orderId: z.uuid(), cents: z.int().positive() })
const Charge = z.object({ chargeId: z.string() })
const declined = z.object({ code: z.literal('card_declined'), reason: z.string().max(200) })

export const provider = contract('provider', {
  authorize: command({
    input: Amount,
    output: Charge,
    refuses: { declined },
    idempotencyKey: (amount) => amount.orderId,
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),

  capture: command({
    input: Charge,
    refuses: { declined },
    idempotencyKey: ({ chargeId }) => `capture-${chargeId}`,
    http: { route: 'POST /charges/:chargeId/capture', errorStatus: { declined: 402 } },
  }),

  void: command({
    input: Charge,
    idempotencyKey: ({ chargeId }) => `void-${chargeId}`,
    http: { route: 'POST /charges/:chargeId/void' },
  }),

  /** The captures that the provider has settled, in order. Pass `next` to get the later ones. */
  statement: query({
    input: z.object({ after: z.int() }),
    output: z.object({ lines: z.array(Amount), next: z.int() }),
    http: { route: 'GET /statement' },
  }),
})
