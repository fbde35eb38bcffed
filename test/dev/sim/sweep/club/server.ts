/** An application that does not use Holdfast. The variable BUG lists the mistakes to plant in it. */
import express from 'express'
import pg from 'pg'
import { bank } from './bank.ts'

const has = (bug: string): boolean => process.env['BUG']?.split(',').includes(bug) === true
const pool = new pg.Pool().on('error', () => {})
const app = express().use(express.json())

if (has('registers-instance')) await pool.query('insert into instances default values')

app.post('/donations', async function donate(req, res) {
  const key = req.get('idempotency-key')
  await Promise.all([bank.charge(has('ignores-key') ? undefined : key), bank.readRates()])
  res.json({})
})

app.post('/payments', async (req, res) => {
  const key = req.get('idempotency-key') ?? ''
  await bank.charge(key)
  await pool.query('insert into payments values ($1, 500) on conflict do nothing', [key])
  res.json({})
})

app.post('/memberships', async (_req, res) => {
  await bank.charge()
  await bank.charge()
  res.json({})
})

async function withClient(work: (client: pg.PoolClient) => Promise<void>): Promise<void> {
  const client = await pool.connect()
  await work(client)
  client.release()
}

async function addEntry(client: pg.PoolClient): Promise<void> {
  for (let reads = 0; reads < 5; reads += 1) await client.query('select from entries')
  await client.query('insert into entries values ($1, $1)', [500])
}

app.post('/gifts', async function give(_req, res) {
  await bank.charge()
  await withClient(addEntry)
  res.json({})
})

async function confirm(by: string, status = 'confirmed'): Promise<void> {
  await pool.query(
    `with confirmed as (update lockers set status = $2 where status = 'new' returning id)
     insert into payments select $1, 500 from confirmed`,
    [by, status],
  )
}

app.post('/reservations', async (_req, res) => {
  const { rowCount } = await pool.query(
    `insert into lockers values (4, 'new') on conflict do nothing`,
  )
  if (rowCount === 0) return res.sendStatus(409)
  await fetch('https://bank.example/charges', { method: 'POST', body: '{"lockerId":4}' })
  await confirm('by the request')
  return res.json({ id: 4 })
})

const reconcile = async () =>
  confirm('by the reconciler', has('expires-instead') ? 'expired' : undefined)
if (has('reconciles')) setInterval(() => void reconcile().catch(() => {}), 60_000)

app.post('/renewals', async (req, res) => {
  const outcome = await bank.charge(req.get('idempotency-key')).then(
    () => 'paid',
    () => 'failed',
  )
  await pool.query('insert into payments values ($1, 500) on conflict do nothing', [outcome])
  res.sendStatus(outcome === 'paid' ? 204 : 503)
})

app.post('/webhooks/plans', async (req, res) => {
  if (Math.abs(Date.now() - Number(req.get('signature') ?? Date.now())) > 300_000)
    return res.sendStatus(401)
  const { plan, created } = req.body
  const update = 'update members set plan = $1, changed_at = $2 where changed_at < $2 or $3'
  try {
    const { rowCount } = await pool.query(update, [plan, created, has('trusts-order')])
    if (rowCount === 1 && has('notifies'))
      await fetch('https://bank.example/messages', { method: 'POST', body: plan })
    return res.json({})
  } catch {
    return res.status(has('acknowledges-failure') ? 200 : 400).json({})
  }
})

const recentEvents = new Map<string, number>()

app.post('/webhooks/tips', async (req, res) => {
  const { id } = req.body
  const seenAt = recentEvents.get(id) ?? -Infinity
  recentEvents.set(id, Date.now())
  if (Date.now() - seenAt > 3_600_000) await bank.charge()
  res.json({})
})

const begunEvents = new Set<string>()

app.post('/webhooks/credits', async ({ body: { id, cents } }, res) => {
  if (begunEvents.has(id)) return res.sendStatus(409)
  begunEvents.add(id)
  await pool.query(
    'insert into entries select $1, $1 + coalesce(sum(cents), 0)::int from entries',
    [cents],
  )
  return res.json({})
})

app.post('/drafts', async (_req, res) => {
  await pool.query(`insert into lockers values (3, 'pending') on conflict do nothing`)
  await fetch('https://bank.example/sessions', { method: 'POST' })
  await pool.query(`update lockers set status = 'offered'`)
  res.json({})
})

app.post('/cancellation', async (_req, res) => {
  await fetch('https://bank.example/subscriptions/ch_1', { method: 'POST', body: 'ends=true' })
  res.json({})
})

app.post('/checkouts', async (_req, res) => {
  const { url } = Object(await (await fetch('https://bank.example/checkout')).json())
  await pool.query(`insert into payments values ('checkout', 0) on conflict do nothing`)
  await pool.query(`insert into lockers values (2, 'unpaid') on conflict do nothing`)
  res.json({ url })
})

app.post('/webhooks/paid', async (_req, res) => {
  const client = await pool.connect()
  await client.query('begin')
  const { rowCount } = await client.query(
    `update lockers set status = 'paid' where status = 'unpaid'`,
  )
  if (rowCount === 1 || !has('stays-in-transaction')) await client.query('commit')
  client.release()
  res.json({})
})

app.put('/lockers/1', async (_req, res) => {
  await pool.query(`insert into lockers values (1, 'held', now() + '5 min') on conflict do nothing`)
  if (has('takes-deposit')) await pool.query(`insert into payments values ('deposit', 500)`)
  res.json({})
})

app.post('/lockers/1/rent', async (_req, res) => {
  const { rows } = await pool.query('select status from lockers')
  if (rows[0].status !== 'held') return res.sendStatus(409)
  const rent = `update lockers set status = 'rented' where status = 'held'`
  const { rowCount } = await pool.query(rent)
  return res.sendStatus(rowCount === 1 || has('ignores-expiry') ? 204 : 409)
})

const EXPIRE = `update lockers set status = 'expired' where status = 'held' and until < now()`
setInterval(() => void pool.query(EXPIRE).catch(() => {}), 60_000)

const HEARTBEAT = `update instances set seen_at = now()`
if (has('beats')) setInterval(() => void pool.query(HEARTBEAT).catch(() => {}), 300)

app.listen(3000, () => has('exits') && setTimeout(() => process.exit(7), 50))
