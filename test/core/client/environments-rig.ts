/** One database with several environments, such as production and its previews. */
import { drizzle } from 'drizzle-orm/node-postgres'
import { type Holdfast, job, type WorkerOptions } from 'holdfast'
import { Pool } from 'pg'
import { z } from 'zod'
import { openApplication } from './rig.ts'

export const mail = job({ name: 'mail', input: z.string(), run() {} })
export const invoice = job({ name: 'invoice', input: z.string(), run() {} })

/** The jobs wait, so that each stays where it was stored. */
export const LATER = { delay: '1h' } as const

/** Each environment is the query of its URL. */
export async function openEnvironments() {
  const app = await openApplication()
  const stack = new AsyncDisposableStack()
  stack.use(app)
  const variables = (query: string) => ({
    DATABASE_URL: app.url + query,
    HOLDFAST_LOG_OUTPUT: 'none',
  })
  const pool = (query = ''): Pool =>
    stack.adopt(new Pool({ connectionString: app.url + query }), (each) => each.end())
  return {
    ...app,
    stack,
    variables,
    pool,
    client: (query = '') => app.connect({ environment: variables(query) }),
    worker: (query = '', options: WorkerOptions = { jobs: [mail] }) =>
      app.startWorker({ ...options, environment: variables(query) }),
    inputs: async (schema: string) =>
      (await app.rows(`select input from ${schema}.job order by input::text`)).flat(),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

export const enqueueOn = (pool: Pool, holdfast: Holdfast, input: string, declared = mail) =>
  drizzle(pool).transaction((tx) => holdfast.in(tx).jobs.enqueue(declared, input, LATER))
