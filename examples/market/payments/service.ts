/**
 * The payments service: charges for reserved orders through the external provider.
 *
 * The prepare step calls the provider before the transaction begins, so a slow provider holds no
 * locks. If the call fails or its outcome is unknown, the step throws and nothing is written. The
 * event is then redelivered, and the provider deduplicates the repeated call by its idempotency
 * key.
 */
import { withPrepare, edge, service, subscribe } from 'holdfast'
import { kysely } from 'holdfast/kysely'
import { inventory } from '../inventory/contract.ts'
import { provider } from '../provider/contract.ts'
import { payments } from './contract.ts'

interface Tables {
  readonly payments: {
    readonly order_id: string
    readonly cents: number
    readonly status: 'charged' | 'declined'
    readonly charge_id: string | null
  }
}

const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

const providerEdge = edge(provider, {
  deadline: '2s',
  only: ['charge'],
  ops: { charge: { maxAttempts: 3 } },
})

export const paymentsService = service(payments, database, {
  uses: [providerEdge],

  authorize: { get: 'anyone' },
  handlers: {
    get: async ({ tx, input, refuse }) => {
      const payment = await tx
        .selectFrom('payments')
        .select(['order_id as orderId', 'cents', 'status'])
        .where('order_id', '=', input.orderId)
        .executeTakeFirst()
      return payment ?? refuse.unknownPayment({ orderId: input.orderId })
    },
  },

  subscriptions: [
    subscribe(
      inventory.reserved,
      withPrepare(
        async ({ event, call }) => {
          const outcome = await call.outcome(providerEdge.charge, event)
          if (outcome.kind === 'ok') return { chargeId: outcome.value.chargeId }
          if (outcome.kind === 'refused') return { declined: outcome.refusal.data.reason }
          throw outcome.error
        },
        async ({ tx, event, prepared, emit }) => {
          const { orderId, cents } = event
          const isCharged = prepared.chargeId !== undefined
          await tx
            .insertInto('payments')
            .values({
              order_id: orderId,
              cents,
              status: isCharged ? 'charged' : 'declined',
              charge_id: prepared.chargeId ?? null,
            })
            .execute()
          if (isCharged) emit.charged({ orderId, cents })
          else emit.declined({ orderId, reason: prepared.declined })
        },
      ),
    ),
  ],
})
