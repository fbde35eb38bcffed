/**
 * The orders service: accepts an order and sends it to payments through an outbox.
 *
 * It has an idempotency key, a transaction, an outbox, a timeout and a retry. It also has two
 * deliberate bugs, which README.md explains.
 */
import { randomUUID } from 'node:crypto'
import express from 'express'
import pg from 'pg'

const PAYMENTS_URL = process.env['PAYMENTS_URL'] ?? 'http://localhost:3001'
const POLL_MS = 500
const BATCH = 10

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
// A checked-out connection can fail. Without an error listener, that would crash the process.
pool.on('connect', (client) => {
  client.on('error', (error) => console.error('database connection lost', error.message))
})
const app = express()
app.use(express.json())

app.post('/orders', async (request, response) => {
  const key = request.get('idempotency-key') ?? randomUUID()
  const existing = await pool.query('select result from idempotency_keys where key = $1', [key])
  if (existing.rows[0] !== undefined) {
    response.json(existing.rows[0].result)
    return
  }

  const result = { orderId: randomUUID() }
  const { customer, cents } = request.body
  const client = await pool.connect()
  try {
    await client.query('begin')
    await client.query('insert into orders (id, customer, cents) values ($1, $2, $3)', [
      result.orderId,
      customer,
      cents,
    ])
    await client.query('insert into outbox (order_id) values ($1)', [result.orderId])
    await client.query('commit')
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  } finally {
    client.release()
  }

  // Store the response so that a retry returns the same order.
  await pool.query('insert into idempotency_keys (key, result) values ($1, $2)', [key, result])
  response.status(201).json(result)
})

/** Claims pending rows, so that two instances never send the same one, and sends them. */
async function sendOutbox(): Promise<void> {
  const { rows } = await pool.query(
    `update outbox set sent_at = now()
     where id in (select id from outbox where sent_at is null order by id limit $1 for update skip locked)
     returning id, order_id`,
    [BATCH],
  )
  for (const { id, order_id: orderId } of rows) {
    try {
      await pay(orderId)
    } catch {
      // Release the row so that the next poll retries it.
      await pool.query('update outbox set sent_at = null where id = $1', [id])
    }
  }
}

async function pay(orderId: string): Promise<void> {
  const { rows } = await pool.query('select cents from orders where id = $1', [orderId])
  const response = await fetch(`${PAYMENTS_URL}/payments`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ orderId, cents: rows[0].cents }),
    signal: AbortSignal.timeout(1_500),
  })
  if (!response.ok) throw new Error(`payments returned status ${response.status}`)
  await pool.query(`update orders set status = 'paid' where id = $1`, [orderId])
}

let isSending = false
setInterval(() => {
  if (isSending) return
  isSending = true
  sendOutbox()
    .catch((error) => console.error('failed to send the outbox', error))
    .finally(() => {
      isSending = false
    })
}, POLL_MS)

app.listen(Number(process.env['PORT'] ?? 3000))
