/**
 * The payments service: charges cards through the external provider.
 *
 * Each prepare phase calls the provider before the transaction begins, so a slow provider holds no
 * locks. If the call fails or its outcome is unknown, the phase throws and nothing is written. The
 * workflow then retries, and the provider recognizes the repeated call by its idempotency key.
 */
import { withPrepare } from 'holdfast'
import { edge, type Outcome, requirePrincipal, service } from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import { provider } from '../provider/contract.ts'
import { authenticate } from '../user.ts'
import { payments } from './contract.ts'

interface Tables {
  readonly payments: {
    readonly order_id: string
    readonly customer_id: string
    readonly charge_id: string
    readonly cents: number
    readonly status: 'authorized' | 'captured' | 'voided'
  }
}

const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

const providerEdge = edge(provider, {
  deadline: '2s',
  // Leaves time to ask again if the provider's response is lost.
  firstAttemptTimeout: '1200ms',
  only: ['authorize', 'capture', 'void'],
  ops: { authorize: { retry: { maxAttempts: 3 } } },
})

export const paymentsService = service(payments, database, {
  uses: [providerEdge],
  authenticate,
  authorize: { get: 'authenticated' },

  handlers: {
    authorize: withPrepare(
      async ({ input, call }) => known(await call.outcome(providerEdge.authorize, input)),
      // The principal is the customer whose request started the workflow.
      async ({ tx, input, principal, prepared, refuse, log }) => {
        if (prepared.kind === 'refused') {
          log.warn('card declined', { orderId: input.orderId })
          return refuse.declined(prepared.refusal.data)
        }
        await tx
          .insertInto('payments')
          .values({
            order_id: input.orderId,
            customer_id: requirePrincipal(principal).id,
            charge_id: prepared.value.chargeId,
            cents: input.cents,
            status: 'authorized',
          })
          .execute()
        return prepared.value
      },
    ),

    void: withPrepare(
      async ({ input, call }) => {
        // The authorization may still be on its way to the provider. Repeating it uses up its
        // idempotency key, so it cannot put a hold on the card after the void.
        const charge = known(await call.outcome(providerEdge.authorize, input))
        if (charge.kind === 'ok') await call(providerEdge.void, charge.value)
      },
      async ({ tx, input }) => {
        await tx
          .updateTable('payments')
          .set({ status: 'voided' })
          .where('order_id', '=', input.orderId)
          .execute()
      },
    ),

    capture: withPrepare(
      async ({ input, call }) => known(await call.outcome(providerEdge.capture, input)),
      async ({ tx, input, prepared, refuse }) => {
        if (prepared.kind === 'refused') return refuse.declined(prepared.refusal.data)
        await tx
          .updateTable('payments')
          .set({ status: 'captured' })
          .where('charge_id', '=', input.chargeId)
          .execute()
        return undefined
      },
    ),

    get: async ({ tx, input, principal, refuse }) => {
      const payment = await tx
        .selectFrom('payments')
        .select(['order_id as orderId', 'cents', 'status'])
        .where('order_id', '=', input.orderId)
        .where('customer_id', '=', requirePrincipal(principal).id)
        .executeTakeFirst()
      return payment ?? refuse.unknownPayment({ orderId: input.orderId })
    },
  },
})

/** Throws unless the provider accepted or declined. A missing response is not a decline. */
function known<Op>(outcome: Outcome<Op>) {
  if (outcome.kind === 'failed' || outcome.kind === 'unknown') throw outcome.error
  return outcome
}
