/**
 * The program that runs in every environment. Each one starts its worker, and serves `placeOrder` as POST /orders/:id.
 */
import { connect, startWorker } from 'holdfast'
import pg from 'pg'
import { booking, sendReceipt, tick, vendor } from './jobs'

const connected = connect()

export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 2 })

/** Returns the function that stops the program. */
export async function start(): Promise<() => Promise<void>> {
  const worker = await startWorker({
    pool,
    jobs: [sendReceipt],
    workflows: [booking],
    schedules: [tick],
    dependencies: [vendor],
  })
  return async () => {
    console.log('program is draining')
    await worker.drain()
    await pool.end()
    console.log('program has drained')
  }
}

export async function placeOrder(
  orderId: string,
  holdfast: Pick<typeof connected, 'in'> = connected,
): Promise<void> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    await client.query('insert into orders values ($1)', [orderId])
    const placedAt = new Date('2020-06-01')
    await holdfast.in(client).jobs.enqueue(sendReceipt, { orderId, placedAt })
    await holdfast.in(client).workflows.start(booking, orderId)
    await client.query(orderId === 'rolled-back' ? 'rollback' : 'commit')
  } finally {
    client.release()
  }
}
