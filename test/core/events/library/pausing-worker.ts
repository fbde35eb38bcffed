/** A worker that suspends its process between its handler's write and the commit. */
import { startWorker, subscribe } from 'holdfast'
import postgres from 'postgres'
import { orders, RECORD } from './orders.ts'

// Holdfast would refuse the write through a pool of `pg`.
const pool = postgres(process.env['DATABASE_URL'] ?? '')

const billing = subscribe(
  orders.placed,
  async ({ tx, event }) => {
    const params = ['billing', `placed ${event.n}`]
    await (process.argv[2] === 'pool' ? pool.unsafe(RECORD, params) : tx.query(RECORD, params))
    await new Promise((resolve) => process.stdout.write('written', resolve))
    process.kill(process.pid, 'SIGSTOP')
  },
  { subscriber: 'billing' },
)

const worker = await startWorker({ subscriptions: [billing] })
await worker.emit(orders.placed, { id: 'a', n: 1 })
