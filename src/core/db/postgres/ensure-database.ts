/**
 * Finds and creates databases on a PostgreSQL server.
 */
import { databaseError } from '../sqlstate.ts'
import { sqlStateOf } from '../migrations/migration-errors.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { PgConnection } from './connection.ts'
import { CONNECT_MS_MAX, Connector } from './connector.ts'
import type { CredentialsProvider } from './credentials.ts'
import { describeDatabase, isAmbiguous, withDatabase } from './url.ts'

/** The options of `ensureDatabase`. */
export interface EnsureDatabaseOptions {
  /** See `PostgresOptions`. */
  readonly credentials?: CredentialsProvider | undefined
}

/**
 * Creates the database `name` on the server at `url` if it does not exist, and returns its URL.
 *
 * @throws HF_DB_UNREACHABLE (effect none) if the server or its `postgres` database rejects the
 *   connection.
 * @throws HF_CONFIG_INVALID (effect none) if the database is missing and the role may not create it.
 */
export async function ensureDatabase(
  url: string,
  name: string,
  options: EnsureDatabaseOptions = {},
): Promise<string> {
  if (await databaseExists(url, name, options)) return withDatabase(url, name)
  const maintenance = await open(url, 'postgres', options)
  try {
    await maintenance.script(`create database "${name.replaceAll('"', '""')}"`)
  } catch (cause) {
    const error = databaseError(cause)
    if (sqlStateOf(error) === '42501') {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the role may not create ${describeDatabase(url, name)}`,
        fix: 'Have an administrator create it. For a shard, you can also set its URL (docs/services/sharding.md).',
      })
    }
    // These codes mean that another process created it first: duplicate_database and
    // unique_violation.
    if (sqlStateOf(error) !== '42P04' && sqlStateOf(error) !== '23505') throw error
  } finally {
    await maintenance.end()
  }
  return withDatabase(url, name)
}

/**
 * Returns true if the server at `url` has the database `name`. The catalog is asked first, because
 * PgBouncer refuses a database for 15 seconds after it has failed to connect to it.
 */
export async function databaseExists(
  url: string,
  name: string,
  options: EnsureDatabaseOptions,
): Promise<boolean> {
  const maintenance = await open(url, 'postgres', options).catch((error: unknown) => {
    // The server responded, and may only deny access to this database.
    if (typeof sqlStateOf(error) === 'string') return undefined
    throw error
  })
  try {
    if (maintenance === undefined) await (await open(url, name, options)).end()
    const found = await maintenance?.query('select from pg_database where datname = $1', [name])
    return found?.rowCount !== 0
  } catch (error) {
    if (sqlStateOf(error) === '3D000') return false
    throw databaseError(error)
  } finally {
    await maintenance?.end()
  }
}

async function open(
  url: string,
  name: string,
  { credentials }: EnsureDatabaseOptions,
): Promise<PgConnection> {
  const connector = new Connector({ url: withDatabase(url, name), credentials }, isAmbiguous(url))
  return connector.open(CONNECT_MS_MAX)
}
