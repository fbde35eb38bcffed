import { readFileSync } from 'node:fs'
import { startWorker } from 'holdfast'
import { app } from './app.ts'
import { pool } from './db.ts'
import { work } from './jobs.ts'

// This stands in for your migration tool. The lock lets several instances start at once.
const schema = readFileSync(new URL('schema.sql', import.meta.url), 'utf8')
await pool.query(`select pg_advisory_xact_lock(1); ${schema}`)

const worker = await startWorker({ pool, ...work })
export const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1')

for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => server.close(() => void worker.drain().then(() => process.exit())))
