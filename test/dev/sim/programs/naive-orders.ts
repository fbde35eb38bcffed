/**
 * An unmodified order service with naive error handling. It ignores the response from payments,
 * retries a timeout as a new payment, and abandons an order when the client disconnects.
 */
import { createServer } from 'node:http'
import pg from 'pg'

const pool = new pg.Pool()
const PAYMENTS = process.env['PAYMENTS_URL'] ?? ''
const TIMEOUT_MS = 150

createServer((request, response) => {
  let isDisconnected = false
  response.once('close', () => (isDisconnected = !response.writableFinished))
  void order(request.url ?? '/', () => isDisconnected).then(() => response.end())
}).listen(8080)

async function order(id: string, hasDisconnected: () => boolean): Promise<void> {
  await pool.query('insert into orders values ($1)', [id])
  await pay(id, 1)
  if (hasDisconnected()) return
  await pool.query('insert into shipments values ($1)', [id])
}

async function pay(id: string, attempt: number): Promise<void> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  try {
    await fetch(`${PAYMENTS}${id}?${attempt}`, { method: 'POST', signal })
  } catch {
    if (signal.aborted && attempt === 1) await pay(id, 2)
  }
}
