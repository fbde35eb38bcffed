/** A worker with Sentry, as in the guide. Its argument has the options of `runWithSentry` as JSON. */
import * as Sentry from '@sentry/node'
import { job, startWorker, workflow } from 'holdfast'
import { z } from 'zod'

function renderAddress(): never {
  throw new RangeError('The account is locked.')
}
const letter = job({ name: 'letter', input: z.string(), retry: ['1ms'], run: renderAddress })
const signIn = job({
  name: 'signIn',
  input: z.email(),
  run({ input }) {
    Sentry.setUser({ email: input })
    Sentry.addBreadcrumb({ message: input })
  },
})
const claim = workflow({
  name: 'claim',
  input: z.string(),
  id: (id) => id,
  retry: ['1ms'],
  run: async (w) =>
    w.step('pay', () => {
      Sentry.setUser({ email: 'grace@globex.example' })
      Sentry.startSpan({ name: 'transfer' }, renderAddress)
    }),
})

Sentry.init(JSON.parse(process.argv[2] ?? ''))
const worker = await startWorker({
  jobs: [letter, signIn],
  workflows: [claim],
  around: (_context, run) => Sentry.withIsolationScope(run),
  onError: (error, context) => Sentry.captureException(error, { tags: { ...context } }),
})
await worker.jobs.enqueue(signIn, 'ada@acme.example')
await worker.settle()
await Sentry.startSpan({ name: 'POST /claims' }, async () => {
  await worker.jobs.enqueue(letter, 'c1')
  await worker.workflows.start(claim, 'c1')
})
await worker.settle()
await worker.drain()
await Sentry.close(60_000)
