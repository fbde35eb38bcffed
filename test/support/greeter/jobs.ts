/** A worker with one job, which writes to the application's table `greeted`. */
import { job, startWorker } from 'holdfast'
import { z } from 'zod'

export const greet = job({
  name: 'greet',
  input: z.string(),
  run: ({ input, complete }) =>
    complete(({ tx }) => tx.defer('insert into greeted values ($1)', [input])),
})

/** Starts the worker, and collects its log messages. */
export async function startGreeter(url: string) {
  const logs: string[] = []
  const worker = await startWorker({
    jobs: [greet],
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
    onLog: ({ message }) => void logs.push(message),
  })
  return { ...worker, logs, [Symbol.asyncDispose]: () => worker.drain() }
}
