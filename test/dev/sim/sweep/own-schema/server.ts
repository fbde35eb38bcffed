/** An application with 40 job types, whose tables are not in the schema `public`. */
import express from 'express'
import { job, startWorker } from 'holdfast'
import pg from 'pg'

const connectionString = process.env['DATABASE_URL']
const pool = new pg.Pool({ connectionString, options: '-c search_path=app' })
const CREDIT = 'update wallets set cents = cents + 100'

const credit = job({
  name: 'credit',
  db: pool,
  async run({ complete }) {
    if (process.env['HAS_BUG'] === 'true') return void (await pool.query(CREDIT))
    return complete(async ({ tx }) => void (await tx.query(CREDIT)))
  },
})
const others = Array.from({ length: 39 }, (_, n) => job({ name: `other${n}`, run: () => {} }))
const worker = await startWorker({ pool, jobs: [credit, ...others] })

express()
  .post('/credits', (_req, res) =>
    worker.respondOnce(res, { db: pool, caller: 'ada' }, async ({ tx }) => {
      await worker.in(tx).jobs.enqueue(credit, {}, { delay: '1d' })
      return { status: 202 }
    }),
  )
  .listen(3000)
