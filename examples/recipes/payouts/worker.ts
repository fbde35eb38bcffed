/**
 * The worker process. Behind PgBouncer, also give it the database's direct URL, so that new work starts at once:
 *
 *   DATABASE_URL=postgres://pgbouncer:6432/shop DATABASE_LISTEN_URL=postgres://primary:5432/shop node worker.ts
 */
import { startWorker } from 'holdfast'
import { batch, payout, sendBalance } from './jobs.ts'

// A batch has up to 500 payouts, which mostly wait for the bank. The three names share these slots fairly.
const worker = await startWorker({
  workflows: [batch, payout],
  jobs: [sendBalance],
  concurrency: 200,
})
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => void worker.drain())
