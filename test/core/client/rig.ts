/** A database, by default empty, with the clients, workers and connections of one application. */
import { type ConnectOptions, connect, startWorker, type WorkerOptions } from 'holdfast'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import type { Template } from '../../support/migrated-templates.ts'

export async function openApplication(template?: Template) {
  const url = await freshPostgresUrl(template)
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const stack = new AsyncDisposableStack()
  const session = async (): Promise<Client> => {
    const client = stack.adopt(new Client(url), (each) => each.end())
    await client.connect()
    return client
  }
  const observer = await session()
  return {
    url,
    session,
    /** Returns the rows of a statement as arrays. */
    rows: async (text: string) => (await observer.query({ text, rowMode: 'array' })).rows,
    connect: (options?: ConnectOptions) =>
      stack.adopt(connect({ environment, ...options }), (each) => each.close()),
    startWorker: async (options: WorkerOptions) =>
      stack.adopt(await startWorker({ environment, ...options }), (each) => each.drain()),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}
