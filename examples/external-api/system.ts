/**
 * A service that refunds orders through a provider whose API takes nested forms and has its own
 * idempotency header.
 */
import { withPrepare } from 'holdfast'
import { command, contract, edge, external, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const provider = contract(
  'provider',
  {
    // Sends POST /v1/refunds with amount=500&metadata[orderId]=o1
    refund: command({
      input: z.object({ amount: z.int(), metadata: z.object({ orderId: z.string() }) }),
      output: z.object({ id: z.string() }),
      idempotencyKey: ({ metadata }) => `refund-${metadata.orderId}`,
      http: { route: 'POST /refunds', form: true },
    }),
  },
  { http: { basePath: '/v1', style: 'brackets', idempotencyHeader: 'Request-Id' } },
)

const providerEdge = edge(provider, { deadline: '4s' })

const refunds = contract('refunds', {
  create: command({
    input: z.object({ orderId: z.string().max(100), cents: z.int().positive() }),
    output: z.object({ refundId: z.string() }),
    idempotencyKey: ({ orderId }) => orderId,
    idempotencyScope: 'service',
    http: { route: 'POST /refunds' },
  }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const refundsService = service(refunds, database, {
  uses: [providerEdge],
  // A real service would check the caller. See docs/services/authentication.md.
  authorize: { create: 'anyone' },
  handlers: {
    create: withPrepare(
      async ({ input: { orderId, cents }, call }) =>
        call(providerEdge.refund, { amount: cents, metadata: { orderId } }),
      async ({ tx, input, prepared }) => {
        await tx.query('insert into refunds values ($1, $2)', [input.orderId, prepared.id])
        return { refundId: prepared.id }
      },
    ),
  },
})

export const shop = system('shop', { services: [refundsService], external: [external(provider)] })
