/** Without a key of ours, Stripe's SDK makes one up, which protects only its own retries. */
import { job, startWorker } from 'holdfast'
import { Stripe } from 'stripe'

const stripe = new Stripe('sk_test_1', { telemetry: false })

const charge = job({
  name: 'charge',
  async run({ input, idempotencyKey }) {
    const options = process.env['HAS_BUG'] === 'true' ? undefined : { idempotencyKey }
    const intent = { amount: 500, currency: 'eur', description: String(input) }
    await stripe.paymentIntents.create(intent, options)
  },
})

await startWorker({ jobs: [charge] })
