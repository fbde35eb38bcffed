/**
 * A notice when a call is slow: a delayed job, which the completion of the call cancels.
 */
import { type HoldfastTransaction, job } from 'holdfast'
import { z } from 'zod'

/** Stands for the SDK of a credit bureau. */
export const bureau = { score: async (_id: string, _signal: AbortSignal) => 700 }

/** Stands for the SDK of a mail provider. */
export const mailer = { sendDelayNotice: async (_id: string, _idempotencyKey: string) => {} }

export const notice = job({
  name: 'notice',
  input: z.string(),
  run: ({ input: id, idempotencyKey }) => mailer.sendDelayNotice(id, idempotencyKey),
})

export const check = job({
  name: 'check',
  input: z.object({ id: z.string(), noticeId: z.string() }),
  async run({ input, signal, complete }) {
    const score = await bureau.score(input.id, signal)
    return complete(async ({ tx, jobs }) => {
      await tx.query('insert into checks values ($1, $2)', [input.id, score])
      await jobs.cancel(notice, input.noticeId, { force: true })
    })
  },
})

/** Call it with `holdfast.in(tx)`, so that a crash cannot leave the notice without its check. */
export async function applyForLoan({ jobs }: Pick<HoldfastTransaction, 'jobs'>, id: string) {
  const { id: noticeId } = await jobs.enqueue(notice, id, { delay: '2m' })
  await jobs.enqueue(check, { id, noticeId })
}
