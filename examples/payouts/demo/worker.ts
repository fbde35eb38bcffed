/** The worker in a process of its own, so that the page can kill it while the application keeps serving. */
import { startWorker } from 'holdfast'
import { pool } from '../db.ts'
import { work } from '../jobs.ts'

// The database may still be starting.
await pool.query('select 1')
// The short lease shortens the wait after a kill.
const worker = await startWorker({ pool, ...work, lease: '5s' })
process.send?.('ready')

// The channel closes when the demo stops, however it stops.
if (!process.connected) process.exit()
process.once('disconnect', () => void worker.drain().finally(() => process.exit()))
process.on('SIGINT', () => {})
