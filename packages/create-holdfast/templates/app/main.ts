// `npm start`: runs the server and the worker in one process. You can run any number of them.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { startWorker } from 'holdfast'
import { app } from './app.ts'
import { pool } from './db.ts'
import { work } from './jobs.ts'

if (!process.env['DATABASE_URL']) throw new Error('Set DATABASE_URL, or use `npm run dev`.')

// This stands in for your migration tool. The lock lets several processes start at once.
const schema = readFileSync(new URL('schema.sql', import.meta.url), 'utf8')
await pool.query(`select pg_advisory_xact_lock(1); ${schema}`)

const worker = await startWorker({ pool, ...work })

export const port = Number(process.env['PORT'] ?? 3000)
const server = app.listen({ port, host: process.env['HOST'] })
await once(server, 'listening')
console.log(`Listening on port ${port}.`)

// Open requests finish first. Running work then gets 5 seconds, and another process continues the rest.
async function stop() {
  await new Promise((resolve) => server.close(resolve))
  await worker.drain()
  process.exit()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void stop())
