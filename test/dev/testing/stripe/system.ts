/**
 * A shop that takes payments through the official Stripe SDK.
 */
import { dependency, withPrepare } from 'holdfast'
import { command, contract, external, service, sql, system } from 'holdfast/services'
import { classifyHttpError, wrap } from 'holdfast/calls'
import { Stripe } from 'stripe'
import { z } from 'zod'
import { stripe, toStripe } from './contract.ts'

const payments = dependency('payments', (context) => {
  const url = new URL(context.env['HOLDFAST_URL_STRIPE'] ?? 'https://api.stripe.com')
  const isLocal = url.protocol === 'http:'
  const sdk = new Stripe(context.env['STRIPE_KEY'] ?? 'sk_test_stub', {
    host: url.hostname,
    port: url.port || (isLocal ? 80 : 443),
    protocol: isLocal ? 'http' : 'https',
    maxNetworkRetries: 0,
  })
  return wrap(
    toStripe,
    {
      pay: async (input, { idempotencyKey, remainingMs, refuse }) => {
        // The planted bug of the simulation test.
        const key = context.env['FORGET_KEY'] === undefined ? { idempotencyKey } : {}
        try {
          return await sdk.paymentIntents.create(input, { ...key, timeout: remainingMs })
        } catch (error) {
          if (!(error instanceof Stripe.errors.StripeCardError)) throw error
          return refuse.declined({ error: { type: 'card_error' } })
        }
      },
    },
    { context, classifyError: classifyHttpError },
  )
})

export const till = contract('till', {
  pay: command({
    input: z.object({ orderId: z.string(), cents: z.int() }),
    output: z.string(),
    idempotencyKey: ({ orderId }) => orderId,
    idempotencyScope: 'service',
    http: { route: 'POST /payments' },
  }),
})

const tillService = service(till, sql({ migrations: new URL('../migrations/', import.meta.url) }), {
  uses: [toStripe],
  authorize: { pay: 'anyone' },
  dependencies: [payments],
  handlers: {
    pay: withPrepare(
      async ({ input: { orderId, cents }, use }) => {
        const intent = { amount: cents, currency: 'usd', metadata: { orderId } }
        const outcome = await use(payments).pay.outcome(intent)
        if (outcome.kind === 'failed' || outcome.kind === 'unknown') throw outcome.error
        return outcome.kind === 'ok' ? outcome.value.id : 'declined'
      },
      ({ prepared }) => prepared,
    ),
  },
})

export const shop = system('shop', {
  services: [tillService],
  external: [external(stripe, { stub: new URL('./stub.ts', import.meta.url) })],
})
