/** Migrates a database as a later version of Holdfast would. */
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { Client } from 'pg'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { open } from '../../../support/migrating.ts'
import { JOB_TABLES } from '../../../../src/core/jobs/table-set.ts'

/** The number of the first migration that `jobsWith` adds. */
export const NEXT = JOB_TABLES.migrations.length + 1

/** The tables of jobs, with further migrations that are given by name. */
export function jobsWith(later: Readonly<Record<string, string>>) {
  const added = Object.entries(later).map(([name, sql], index) => ({
    number: NEXT + index,
    name,
    sql,
  }))
  return [{ name: JOB_TABLES.name, isUsed: true, migrations: [...JOB_TABLES.migrations, ...added] }]
}

/** Returns the number of migrations that it applied. */
export async function upgrade(
  url: string,
  later: Readonly<Record<string, string>>,
  timeoutMs = 300_000,
): Promise<number> {
  await using database = open(connectPostgres({ url }))
  return (await migrate(database, [], { features: jobsWith(later), timeoutMs })).applied.length
}

/** Selects the sessions of this database that wait for a table, a transaction or a timer. */
export function waitingFor(event: 'relation' | 'virtualxid' | 'PgSleep'): string {
  return `select pid from pg_stat_activity where datname = current_database() and wait_event = '${event}'`
}

/** Runs a statement in a transaction that stays open until it is disposed of. */
export async function holdOpen(url: string, text: string): Promise<AsyncDisposable> {
  const client = new Client({ connectionString: url })
  await client.connect()
  await client.query(`begin; ${text}`)
  return { [Symbol.asyncDispose]: () => client.end() }
}
