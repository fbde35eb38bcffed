/** A shop that uses the Stripe SDK. The SDK's own key covers only the retries of one call. */
import { Stripe } from 'stripe'
import { startShop, TIMEOUT_MS } from './shop.ts'

const stripe = new Stripe('sk_test_simulated', { timeout: TIMEOUT_MS, maxNetworkRetries: 1 })

startShop(async ({ order, headers }) => {
  const idempotencyKey = headers['idempotency-key']
  return stripe.paymentIntents.create(
    { amount: 500, currency: 'usd', metadata: { order } },
    idempotencyKey === undefined ? undefined : { idempotencyKey },
  )
})
