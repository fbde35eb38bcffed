/** In development, a worker replaces the one that its module has started before a hot reload. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { runInThisContext } from 'node:vm'
import { job, type RunningWorker, startWorker } from 'holdfast'
import { freshPostgresUrl } from '../../support/databases.ts'

/** Each call is a new declaration of the same job. */
const declare = () => job({ name: 'greet', run() {} })

/** Returns a function that compiles a module, as a development server does. Calling the result evaluates it. */
async function createServer(t: TestContext, NODE_ENV: string) {
  t.mock.property(process, 'env', { ...process.env, NODE_ENV })
  const environment = { DATABASE_URL: await freshPostgresUrl('jobs'), HOLDFAST_LOG_OUTPUT: 'none' }
  let compilations = 0
  return (filename: string) => {
    const source = `(start, options) => start(options) // ${(compilations += 1)}`
    const evaluate = runInThisContext(source, { filename })
    return async (...jobs: ReturnType<typeof declare>[]): Promise<RunningWorker> => {
      const worker: RunningWorker = await evaluate(startWorker, { jobs, environment })
      t.after(() => worker.drain())
      return worker
    }
  }
}

const phasesOf = (...workers: RunningWorker[]): Promise<string[]> =>
  Promise.all(workers.map(async (each) => (await each.inspect()).phase))

test('an edit of a job or of the module replaces the worker, whose client keeps working', async (t) => {
  const compile = await createServer(t, 'development')
  const evaluate = compile('/app/worker.ts')
  const edited = declare()

  const first = await evaluate(declare())
  const second = await evaluate(edited)
  const third = await compile('/app/worker.ts')(edited)

  assert.deepEqual(await phasesOf(first, second, third), ['draining', 'draining', 'ready'])
  const { id } = await first.jobs.enqueue(edited, null)
  const events = await Array.fromAsync(first.jobs.watch(edited, id))
  assert.equal(events.at(-1)?.status, 'completed')
})

test('a repeated call, and a call from another file, replace nothing', async (t) => {
  const compile = await createServer(t, 'development')
  const [evaluate, greet] = [compile('/app/worker.ts'), declare()]

  const workers = [await evaluate(greet), await evaluate(greet)]
  await compile('/app/cron.ts')(declare())

  assert.deepEqual(await phasesOf(...workers), ['ready', 'ready'])
})

test('outside development, no worker is replaced', async (t) => {
  const compile = await createServer(t, 'test')

  const first = await compile('/app/worker.ts')(declare())
  await compile('/app/worker.ts')(declare())

  assert.deepEqual(await phasesOf(first), ['ready'])
})
