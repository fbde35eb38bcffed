/**
 * A worker whose jobs and steps keep failing, and its mounted console. They run in each instance of the soak test, on a
 * database of their own, because a mounted console refuses the shards of the combined system.
 */
import { createServer, type IncomingMessage } from 'node:http'
import { job, schedule, startWorker, workflow } from 'holdfast'
import { createConsole } from 'holdfast/console'
import { z } from 'zod'

/** A history keeps only ten of them. */
const ATTEMPTS = 13

const OPTIONS = {
  input: z.string(),
  retry: Array.from({ length: ATTEMPTS - 1 }, () => '200ms' as const),
  retention: '20s',
} as const

const mail = job({
  ...OPTIONS,
  name: 'mail',
  run({ input }) {
    throw new Error(`The mail ${input} has bounced.`)
  },
  // A failure that nothing handles is never deleted.
  onFailed() {},
})

const upload = workflow({
  ...OPTIONS,
  name: 'upload',
  id: (id) => id,
  async run(w, id) {
    // The result is too long for the run's row, so the entry moves with its history to `hf.workflow_step`.
    await w.step('connect', ({ attempt }) => {
      if (attempt < ATTEMPTS) throw new Error(`The upload ${id} could not connect.`)
      return 'x'.repeat(6_000)
    })
  },
})

const produce = schedule({
  name: 'produce',
  cron: '*/5 * * * * *',
  async run({ jobs, workflows }) {
    await jobs.enqueue(mail, crypto.randomUUID())
    await workflows.start(upload, crypto.randomUUID())
  },
})

const environment = {
  DATABASE_URL: process.env['SOAK_WORKER_DATABASE_URL'],
  NODE_ENV: 'production',
  HOLDFAST_LOG_OUTPUT: 'errors',
}
const worker = await startWorker({
  environment,
  jobs: [mail],
  workflows: [upload],
  schedules: [produce],
})
process.once('SIGTERM', () => void worker.drain())

const mounted = createConsole<IncomingMessage>({
  environment,
  user: () => ({ name: 'soak', canView: true, canReadPayloads: true }),
})
createServer((request, response) => void mounted.node(request, response)).listen(
  Number(process.env['SOAK_CONSOLE_PORT']),
  '127.0.0.1',
)
