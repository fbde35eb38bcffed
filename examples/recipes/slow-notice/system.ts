/**
 * A notice when a call is slow: a delayed job, which the completion of the call cancels.
 */
import { dependency, event, job, unchecked } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Application = z.object({ id: z.string() })

export const loans = contract('loans', {
  apply: command({ input: Application, idempotencyKey: ({ id }) => id }),
  delayed: event({ payload: Application }),
})

export const bureau = dependency('bureau', () => ({
  score: async (_id: string, _signal: AbortSignal): Promise<number> => 700,
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const notice = job(loans, database, {
  name: 'notice',
  input: Application,
  run: ({ input, complete }) => complete(({ emit }) => emit.delayed(input)),
})

const check = job(loans, database, {
  name: 'check',
  input: unchecked<{ id: string; noticeId: string }>(),
  async run({ input, use, signal, complete }) {
    const score = await use(bureau).score(input.id, signal)
    return complete(async ({ tx, jobs }) => {
      await tx.query('insert into checks values ($1, $2)', [input.id, score])
      await jobs.cancel(notice, input.noticeId)
    })
  },
})

const loansService = service(loans, database, {
  dependencies: [bureau],
  jobs: [check, notice],
  handlers: {
    async apply({ jobs, input }) {
      const { id: noticeId } = await jobs.enqueue(notice, input, { delay: '2m' })
      await jobs.enqueue(check, { ...input, noticeId })
    },
  },
})

export const recipe = system('slow-notice', { services: [loansService] })
