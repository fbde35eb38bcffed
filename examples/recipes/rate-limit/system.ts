/**
 * Webhooks with a rate limit and a circuit breaker for each customer, which also honor `Retry-After`.
 */
import { dependency, job } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Webhook = z.object({ customer: z.string(), body: z.string() })

export const webhooks = contract('webhooks', {
  publish: command({ input: Webhook }),
  setLimit: command({
    input: z.object({ customer: z.string(), perMinute: z.int().min(1).max(1_000) }),
  }),
})

export const endpoints = dependency('endpoints', () => ({
  post: async (_webhook: z.infer<typeof Webhook>): Promise<{ retryAfterSeconds?: number }> => ({}),
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const deliver = job(webhooks, database, {
  name: 'deliver',
  input: Webhook,
  key: ({ customer }) => customer,
  rate: { maxPerKey: 5, per: '10s' },
  breaker: { failures: 5, cooldown: '1m' },
  retry: ['5s', '5m', '30m', '2h', '12h'],
  onFailed: ({ tx, id, error }) => tx.defer('insert into undelivered values ($1, $2)', [id, error]),
  async run({ id, input, use, retryAfter, complete }) {
    const { retryAfterSeconds } = await use(endpoints).post(input)
    if (retryAfterSeconds !== undefined) return retryAfter(`${retryAfterSeconds}s`)
    return complete(({ tx }) =>
      tx.defer('insert into deliveries values ($1, $2)', [id, input.customer]),
    )
  },
})

const webhooksService = service(webhooks, database, {
  dependencies: [endpoints],
  jobs: [deliver],
  handlers: {
    publish: async ({ jobs, input }) => void (await jobs.enqueue(deliver, input)),
    setLimit: ({ jobs, input }) =>
      jobs.setRate(deliver, input.customer, { max: input.perMinute, per: '1m' }),
  },
})

export const recipe = system('rate-limit', { services: [webhooksService] })
