/** The program that `holdfast db run` starts. It ends when one job has run. */
import { job, startWorker } from 'holdfast'

const mail = job({ name: 'mail', run() {} })
const worker = await startWorker({ jobs: [mail] })
await worker.jobs.wait(mail, (await worker.jobs.enqueue(mail)).id)
await worker.drain()
