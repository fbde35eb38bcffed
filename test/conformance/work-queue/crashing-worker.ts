/**
 * A worker for `crashes.system.test.ts`. Each job writes one row, with the times at which its function has run.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { job, startWorker } from 'holdfast'

const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6

const declare = (name: string, concurrency: { maxPerKey?: number }) =>
  job<{ key: string; n: number }>({
    name,
    key: ({ key }) => key,
    concurrency,
    retry: ['0s'],
    async run({ id, tenant, input, attempt, complete }) {
      const startMs = nowMs()
      await delay(2 + (input.n % 10))
      if (input.n % 50 === 0 && attempt === 1) throw new Error('The first attempt fails.')
      const values = [id, `${name}/${tenant}/${input.key}`, startMs, nowMs()]
      return complete(async ({ tx }) => {
        await tx.query('insert into effect values ($1, $2, $3, $4)', values)
      })
    },
  })

export const JOBS = [declare('plain', {}), declare('limited', { maxPerKey: 2 })] as const

if (import.meta.main) await startWorker({ jobs: JOBS, lease: '5s' })
