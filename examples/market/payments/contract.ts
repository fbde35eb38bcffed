/**
 * The payments contract: authorizing a payment, and then capturing or voiding it.
 */
import { command, compensation, contract, query } from 'holdfast/services'
import { z } from 'zod'
import { User } from '../user.ts'

const orderId = z.uuid()
const cents = z.int().positive()
const Charge = z.object({ chargeId: z.string().min(1) })
const declined = z.object({ reason: z.string().max(200) })

export const payments = contract(
  'payments',
  {
    /** Puts a hold on the customer's card. */
    authorize: command({
      input: z.object({ orderId, cents }),
      output: Charge,
      refuses: { declined },
      idempotencyKey: 'from-caller',
    }),
    void: compensation('authorize'),

    /** Takes the money that is on hold. This cannot be undone. */
    capture: command({ input: Charge, refuses: { declined }, idempotencyKey: 'from-caller' }),

    get: query({
      input: z.object({ orderId }),
      output: z.object({ orderId, cents, status: z.enum(['authorized', 'captured', 'voided']) }),
      refuses: { unknownPayment: z.object({ orderId }) },
      http: { route: 'GET /payments/:orderId', errorStatus: { unknownPayment: 404 } },
    }),
  },
  { principal: User },
)
