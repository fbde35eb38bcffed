/** Stands in for an interactive transaction of Prisma, on a `pg` connection. */
import type { Holdfast, JobWriter } from 'holdfast'
import { Client, escapeIdentifier } from 'pg'
import { asPrismaTransaction, holdfast } from './holdfast.ts'

/** Prisma's own engine sets the search path to the `schema` of its URL, and its driver adapters do not. */
export async function withPrismaJobs(
  url: string,
  work: (jobs: JobWriter) => Promise<unknown>,
  schema?: string,
  producer: Holdfast = holdfast,
  adapterSchema?: string,
): Promise<void> {
  const client = new Client({ connectionString: url })
  await client.connect()
  try {
    await client.query('begin')
    if (schema !== undefined)
      await client.query(`set local search_path = ${escapeIdentifier(schema)}`)
    await work(producer.in(asPrismaTransaction(client, adapterSchema)).jobs)
    await client.query('commit')
  } finally {
    await client.end()
  }
}
