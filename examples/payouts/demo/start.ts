/** Runs the application, its worker and its vendor, and serves a page from which to break them. */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { startSlowVendor } from './slow-vendor.ts'
import { WorkerProcess } from './worker-process.ts'

const TRAFFIC_MS = 3_000
const TRAFFIC_PAYOUTS_MAX = 300

const vendor = await startSlowVendor()
const worker = new WorkerProcess(vendor.url)
const workerStarted = worker.start()

// These load while the worker starts.
const { default: express } = await import('express')
const { createConsole } = await import('holdfast/console')
const { app } = await import('../app.ts')
const { pool } = await import('../db.ts')

let payouts = 0
let opening = 0

// Creating the database takes seconds, during which the visitor can already open the page.
const started = Promise.all([createAccount(), workerStarted])

async function createAccount(): Promise<void> {
  await pool.query(readFileSync(new URL('../schema.sql', import.meta.url), 'utf8'))
  opening = (await readAccount()).balance
}

/** Uses the application's own route, as a customer would. */
async function pay(cents: unknown): Promise<number> {
  payouts += 1
  // The page finds the transfer of a payout by its IBAN.
  const iban = `DE${String(payouts).padStart(8, '0')}`
  const { status } = await fetch(`${origin}/payouts`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-user': 'ada', 'idempotency-key': iban },
    body: JSON.stringify({ iban, cents }),
  })
  return status
}

/** Uses one statement, so that the balance and the payouts are from the same moment. */
async function readAccount() {
  const { rows } = await pool.query(`
    select balance, (select coalesce(json_agg(payouts order by iban desc), '[]') from payouts) as payouts
    from accounts
    where id = 'ada'`)
  return rows[0]
}

const visitor = { name: 'visitor', canView: true, canReadPayloads: true, canChange: true }
const server = express()
  .use(express.static(`${import.meta.dirname}/page`))
  .use(async (_req, _res, next) => {
    await started
    next()
  })
  .use('/console', createConsole({ pool, user: () => visitor }).node)
  .get('/demo', async (_req, res) => {
    const account = await readAccount()
    res.json({
      ...account,
      opening,
      worker: worker.state,
      vendor: await vendor.read(),
    })
  })
  .post('/demo/payouts', express.json(), async (req, res) =>
    res.sendStatus(await pay(req.body?.cents)),
  )
  .put('/demo/vendor/:mode', async (req, res) => res.json(await vendor.setMode(req.params.mode)))
  .delete('/demo/worker', (_req, res) => {
    void worker.killAndRestart()
    res.sendStatus(202)
  })
  .use(app)
  .listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1')
await once(server, 'listening').catch(async (error: Error) => {
  console.error(`${error.message}. Choose another port, as in: PORT=3100 npm start`)
  await worker.stop()
  process.exit(1)
})
const origin = `http://127.0.0.1:${Object(server.address()).port}`

console.log(`\nMake a payout, break the vendor and kill the worker at ${origin}\n`)
await started

const traffic = setInterval(payAsCustomer, TRAFFIC_MS)
payAsCustomer()

function payAsCustomer(): void {
  if (payouts < TRAFFIC_PAYOUTS_MAX) pay(100 * randomInt(5, 30)).catch(console.error)
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    clearInterval(traffic)
    void worker.stop().then(() => process.exit())
  })
