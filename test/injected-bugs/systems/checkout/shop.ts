/**
 * A correct Express shop that calls a payment provider without using Holdfast.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
const app = express()
app.use(express.json())

app.post('/orders', async (request, response) => {
  const { id, cents } = request.body
  await pool.query('insert into orders (id, cents) values ($1, $2) on conflict do nothing', [
    id,
    cents,
  ])
  response.json({ id, status: await settle(id, cents) })
})

/** Retries payments whose outcome is unknown. */
setInterval(() => {
  sweep().catch((error) => console.error('sweep failed', error))
}, 2_000)

async function sweep(): Promise<void> {
  const { rows } = await pool.query(`select id, cents from orders where status = 'new'`)
  await Promise.all(rows.map(async ({ id, cents }) => settle(id, cents)))
}

async function settle(id: string, cents: number): Promise<string> {
  const status = await pay(id, cents)
  await pool.query('update orders set status = $1 where id = $2', [status, id])
  return status
}

async function pay(id: string, cents: number): Promise<'paid' | 'failed' | 'new'> {
  const key = id
  try {
    const response = await fetch(`http://provider/payments/${key}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ id, cents }),
      signal: AbortSignal.timeout(1_500),
    })
    if (response.status === 402) return 'failed'
    return response.ok ? 'paid' : 'new'
  } catch {
    const unknown = 'new'
    return unknown
  }
}

app.listen(3000)
