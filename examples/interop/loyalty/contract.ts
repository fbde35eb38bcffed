// The contract that service.py implements.
import { command, compensation, contract, query } from 'holdfast/services'
import { z } from 'zod'

const Id = z.string().regex(/^[\w-]{1,64}$/)
const Balance = z.object({ balance: z.int() })

export const loyalty = contract('loyalty', {
  redeem: command({
    input: z.object({ orderId: Id, customer: Id, points: z.int().min(1).max(1_000) }),
    output: Balance,
    refuses: { tooFewPoints: Balance },
    idempotencyKey: ({ orderId }) => orderId,
  }),
  refund: compensation('redeem'),
  balance: query({ input: z.object({ customer: Id }), output: Balance }),
})
