/**
 * Refuses a worker whose `db` belongs to another environment. It would run the jobs of production on the tables of a
 * preview, or the reverse (two-environments-are-refused and own-tables-are-not-bypassed in `schema-choice.ts`).
 */
import type { Database, Transaction } from './database.ts'
import { DEFAULT_SCHEMA, FIRST_SCHEMA_SQL, URL_SCHEMA_SETTING } from './framework-schema.ts'
import {
  assertReachesTables,
  type Candidate,
  readCandidates,
  twoEnvironmentsError,
} from './schema-choice.ts'
import { toExecutor } from './sql-clients/executor.ts'
import { findLibrary } from './sql-clients/find-library.ts'

/** What the worker's own connections are configured for. */
export interface WorkerEnvironment {
  /** The schema of the application. */
  readonly name: string
  readonly hasUrlSchema: boolean
}

const SELECT_ENVIRONMENT = `
  select coalesce(${FIRST_SCHEMA_SQL}, 'public') as name,
    coalesce(current_setting('${URL_SCHEMA_SETTING}', true), '') <> '' as "hasUrlSchema"`

/** Returns `undefined` for an embedded database, which has only one environment. */
export async function readEnvironment(database: Database): Promise<WorkerEnvironment | undefined> {
  if (database.isServer !== true) return undefined
  return (await database.query<WorkerEnvironment>(SELECT_ENVIRONMENT)).rows[0]
}

/** Checks a transaction that `db` has opened. @throws HF_CONFIG_INVALID (effect none) */
export async function assertInEnvironment(
  tx: Transaction,
  worker: WorkerEnvironment,
): Promise<void> {
  const given = tx.client?.tx
  const executor = toExecutor(given)
  const request = {
    config: { followsSearchPath: false },
    librarySchema: findLibrary(given)?.schemaOf?.(given),
    service: undefined,
  }
  const { own, connection } = await readCandidates(executor, request)
  const isElsewhere = ({ name, schema }: Candidate): boolean =>
    name !== worker.name && schema !== DEFAULT_SCHEMA && schema !== tx.schema
  const isNamed = worker.hasUrlSchema || tx.schema !== DEFAULT_SCHEMA
  if (isElsewhere(own) && !isNamed) throw twoEnvironmentsError(own.name, worker.name)
  if (isElsewhere(connection) && connection.isUsable)
    throw twoEnvironmentsError(connection.name, worker.name)
  if (tx.schema === DEFAULT_SCHEMA) return
  const ofWorker = { ...request, config: { urlSchema: worker.name, followsSearchPath: false } }
  await assertReachesTables(executor, ofWorker, await readCandidates(executor, ofWorker))
}
