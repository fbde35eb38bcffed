/**
 * A batch of any size: one job for each row, ten at a time, and an event when all have ended.
 * Holdfast refuses an event that has no subscriber, so also give the worker a subscription to `newsletter.sent`.
 */
import { event, events, job, workflow } from 'holdfast'
import { z } from 'zod'

const Campaign = z.object({ id: z.string() })
const Reader = z.object({ id: z.int(), email: z.string() })

export const newsletter = events('newsletter', {
  sent: event({ payload: Campaign.extend({ bounced: z.int() }) }),
})

/** Stands for the SDK of a mail provider. */
export const mailer = {
  send: async (_email: string, _idempotencyKey: string) => ({ isAccepted: true }),
}

export const deliver = job({
  name: 'deliver',
  input: Reader,
  concurrency: { max: 10 },
  async run({ input, idempotencyKey, fail }) {
    const { isAccepted } = await mailer.send(input.email, idempotencyKey)
    return isAccepted ? undefined : fail('bounced')
  },
})

export const campaign = workflow({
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
    await w.transaction('announce', ({ emit }) => emit(newsletter.sent, { id, bounced: failed }))
  },
})
