/** Without a key of ours, Stripe's SDK makes one up, which protects only its own retries. */
import { job, startWorker } from 'holdfast'
import { Stripe } from 'stripe'

const stripe = new Stripe('sk_test_1', { telemetry: false })

const charge = job({
  name: 'charge',
  async run({ input, idempotencyKey }) {
    await stripe.paymentIntents.create(
      { amount: 500, currency: 'eur', description: String(input) },
      process.env['HAS_BUG'] === 'true' ? undefined : { idempotencyKey },
    )
  },
})

await startWorker({ jobs: [charge] })
