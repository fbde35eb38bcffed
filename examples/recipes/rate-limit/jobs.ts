/**
 * Webhooks with a rate limit and a circuit breaker for each customer, which also honor `Retry-After`.
 */
import { type Holdfast, job } from 'holdfast'
import { z } from 'zod'

const Webhook = z.object({ customer: z.string(), body: z.string() })

/** Stands for the HTTP client that calls the customers' endpoints. */
export const endpoints = {
  post: async (_webhook: z.infer<typeof Webhook>): Promise<{ retryAfterSeconds?: number }> => ({}),
}

export const deliver = job({
  name: 'deliver',
  input: Webhook,
  key: ({ customer }) => customer,
  rate: { maxPerKey: 5, per: '10s' },
  breaker: { failures: 5, cooldown: '1m' },
  retry: ['5s', '5m', '30m', '2h', '12h'],
  onFailed: ({ tx, id, error }) => tx.defer('insert into undelivered values ($1, $2)', [id, error]),
  async run({ id, input, retryAfter, complete }) {
    const { retryAfterSeconds } = await endpoints.post(input)
    if (retryAfterSeconds !== undefined) return retryAfter(`${retryAfterSeconds}s`)
    return complete(({ tx }) =>
      tx.defer('insert into deliveries values ($1, $2)', [id, input.customer]),
    )
  },
})

/** Gives one customer a rate of their own. */
export async function setLimit({ jobs }: Holdfast, customer: string, perMinute: number) {
  await jobs.setRate(deliver, customer, { max: perMinute, per: '1m' })
}
