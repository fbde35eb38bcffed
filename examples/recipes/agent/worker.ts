/** The worker process. Any number of them share the quota. */
import { startWorker } from 'holdfast'
import { agent } from './agent.ts'

const worker = await startWorker({ workflows: [agent] })
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => void worker.drain())
