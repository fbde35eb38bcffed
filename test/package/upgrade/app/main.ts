/** One instance: a library worker with the application's own routes, and two services that talk over HTTP. */
import { randomUUID } from 'node:crypto'
import { createServer } from 'node:http'
import { startWorker } from 'holdfast'
import { serve } from 'holdfast/services'
import pg from 'pg'
import { backlogRoutes } from './backlog-routes.ts'
import { release } from './effects.ts'
import { shop } from './services/system.ts'
import * as work from './worker/jobs.ts'

const { task, serial, parked, digest, waiting } = work
const roots = [
  work.sleeping,
  waiting,
  work.stepping,
  work.parent,
  work.batch,
  work.billing,
  work.compensating,
]
const { LEDGER_URL, ORDERS_PORT, APP_PORT, DATABASE_URL } = process.env

const pool = new pg.Pool({ connectionString: DATABASE_URL })
const worker = await startWorker({
  jobs: [task, serial, parked, digest, work.delivery],
  workflows: [...roots, work.child, work.declined, work.flight, work.spending, work.limited],
  schedules: [work.declared],
  environment: { DATABASE_URL },
})
const running = [worker]
for (const settings of [
  { HOLDFAST_SERVICES: 'ledger', PORT: '0' },
  { HOLDFAST_SERVICES: 'orders', PORT: ORDERS_PORT, HOLDFAST_URL_LEDGER: LEDGER_URL },
])
  running.push(await serve(shop, { environment: { ...process.env, ...settings } }))

const routes = {
  ...backlogRoutes,
  start: ({ runOnce, jobs, workflows }, order) =>
    runOnce(order, async () => {
      await jobs.enqueue(task, { order, what: 'completed' })
      await jobs.enqueue(task, { order, what: 'failed' })
      await jobs.enqueue(task, { order, what: 'retrying', fault: 'error' })
      await jobs.enqueue(task, { order, what: 'delayed' }, { delay: '1d' })
      await jobs.cancel(task, (await jobs.enqueue(task, { order, what: 'canceled' })).id)
      await jobs.enqueue(serial, { order, what: 'running' }, { uniqueKey: order })
      await jobs.enqueue(parked, { order, what: 'parked' })
      await jobs.schedule(digest, order, { cron: '*/5 * * * * *', input: order })
      for (const each of roots) await workflows.start(each, { order })
      await workflows.send(waiting, order, 'noted', 'early')
      return randomUUID()
    }),
  async approve({ workflows }, order) {
    // Starting an existing run again has no effect.
    for (const each of roots) await workflows.start(each, { order })
    await workflows.send(waiting, order, 'approved', 'late')
  },
}

createServer(async (request, response) => {
  const [, route, order] = request.url.split('/')
  const connection = await pool.connect()
  await connection.query('begin')
  const result = await routes[route](worker.in(connection), order, worker)
  await connection.query('commit')
  connection.release()
  response.end(JSON.stringify(result?.value))
}).listen(Number(APP_PORT), '127.0.0.1', () => console.log(`The ${release} release is ready.`))

process.once('SIGTERM', async () => {
  await Promise.all(running.map((each) => each.drain()))
  process.exit()
})
