/** A database on which a worker has run, and the connections of an application that only adds work. */
import { job, startWorker, workflow } from 'holdfast'
import { Client } from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

export const [mail, latest, sweep] = [
  job({ name: 'mail', input: z.int(), run() {} }),
  job({ name: 'latest', input: z.int(), onDuplicate: 'replace', run() {} }),
  job({ name: 'sweep', input: z.int(), onDuplicate: 'ignore-until-finished', run() {} }),
]

export const trial = workflow({
  name: 'trial',
  input: z.string(),
  id: (id) => id,
  events: { paid: z.int() },
  async run() {},
})

export function startOn(url: string) {
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  return startWorker({ jobs: [mail, latest, sweep], workflows: [trial], environment, lease: '5m' })
}

/** `query` is appended to the worker's URL. */
export async function openProducers(query = '') {
  const url = await freshPostgresUrl()
  await (await startOn(url + query)).drain()
  const stack = new AsyncDisposableStack()
  const connect = async (): Promise<Client> => {
    const client = stack.adopt(new Client(url), (each) => each.end())
    await client.connect()
    return client
  }
  return { url, stack, connect, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}
