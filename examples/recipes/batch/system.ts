/**
 * A batch of any size: one job for each row, ten at a time, and an event when all have ended.
 */
import { dependency, event, job, workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Campaign = z.object({ id: z.string() })
const Reader = z.object({ id: z.int(), email: z.string() })

export const newsletter = contract('newsletter', {
  send: command({ input: Campaign, idempotencyKey: ({ id }) => id }),
  sent: event({ payload: Campaign.extend({ bounced: z.int() }) }),
})

export const mailer = dependency('mailer', () => ({
  send: async (email: string, _idempotencyKey: string) => ({ isAccepted: email.includes('@') }),
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const deliver = job(newsletter, database, {
  name: 'deliver',
  input: Reader,
  concurrency: { max: 10 },
  async run({ input, use, idempotencyKey, fail }) {
    const { isAccepted } = await use(mailer).send(input.email, idempotencyKey)
    return isAccepted ? undefined : fail('bounced')
  },
})

const campaign = workflow(newsletter, database, {
  name: 'campaign',
  input: Campaign,
  id: ({ id }) => id,
  async run(w, { id }) {
    const { failed } = await w.fanOut('deliverAll', deliver, {
      async items({ tx, after, limit }) {
        const text = 'select id, email from readers where id > $1 order by id limit $2'
        return (await tx.query<z.infer<typeof Reader>>(text, [after?.id ?? 0, limit])).rows
      },
      maxFailures: Infinity,
    })
    await w.transaction('announce', ({ emit }) => emit.sent({ id, bounced: failed }))
  },
})

const newsletterService = service(newsletter, database, {
  dependencies: [mailer],
  jobs: [deliver],
  workflows: [campaign],
  handlers: { send: async ({ workflows, input }) => void (await workflows.start(campaign, input)) },
})

export const recipe = system('batch', { services: [newsletterService] })
