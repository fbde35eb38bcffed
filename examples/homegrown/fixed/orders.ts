/**
 * The fixed orders service. The idempotency key commits in the same transaction as the order, and
 * an outbox row is marked as sent only after payments acknowledges it.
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
  response.status(201).json(await placeOrder(key, request.body))
})

interface OrderResult {
  readonly orderId: string
}

async function placeOrder(
  key: string,
  { customer, cents }: { readonly customer: string; readonly cents: number },
): Promise<OrderResult> {
  const result = { orderId: randomUUID() }
  const client = await pool.connect()
  try {
    await client.query('begin')
    // Claim the key first. A concurrent request with the same key blocks here until this
    // transaction ends.
    const claimed = await client.query(
      'insert into idempotency_keys (key, result) values ($1, $2) on conflict do nothing',
      [key, result],
    )
    if (claimed.rowCount === 0) {
      const existing = await client.query('select result from idempotency_keys where key = $1', [
        key,
      ])
      await client.query('commit')
      return existing.rows[0].result
    }
    await client.query('insert into orders (id, customer, cents) values ($1, $2, $3)', [
      result.orderId,
      customer,
      cents,
    ])
    await client.query('insert into outbox (order_id) values ($1)', [result.orderId])
    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  } finally {
    client.release()
  }
}

/** Sends unacknowledged rows. Delivery is at least once, and payments handles duplicates. */
async function sendOutbox(): Promise<void> {
  const { rows } = await pool.query(
    `select outbox.id, order_id, cents from outbox join orders on orders.id = order_id
     where sent_at is null order by outbox.id limit $1`,
    [BATCH],
  )
  for (const { id, order_id: orderId, cents } of rows) {
    await pay(orderId, cents)
    await pool.query(
      `with sent as (update outbox set sent_at = now() where id = $1)
       update orders set status = 'paid' where id = $2`,
      [id, orderId],
    )
  }
}

async function pay(orderId: string, cents: number): Promise<void> {
  const response = await fetch(`${PAYMENTS_URL}/payments`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ orderId, cents }),
    signal: AbortSignal.timeout(1_500),
  })
  if (!response.ok) throw new Error(`payments returned status ${response.status}`)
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
