/**
 * What the core does on a cluster whose commits span several servers (ADR 0105).
 */
import type { Database, Transaction } from './database.ts'
import type { Executor } from './connection.ts'

/**
 * Wraps a read of Holdfast's records on which something is about to act. In a cluster, a record can be
 * visible before the application's rows that committed with it, so the result waits for those if
 * `hasFound` accepts it. On any other database, it returns `read` itself.
 *
 * @throws HF_DB_UNREACHABLE or HF_DB_TIMEOUT (effect none) if a commit cannot be finished now.
 */
export function whenVisible<T>(
  { awaitCommits }: Pick<Database, 'awaitCommits'>,
  read: Promise<T>,
  hasFound: (value: T) => boolean = () => true,
): Promise<T> {
  if (awaitCommits === undefined) return read
  return read.then(async (value) => {
    if (hasFound(value)) await awaitCommits()
    return value
  })
}

/** A SQL expression that is true if the database has the extension. */
export const HAS_CITUS = `(to_regclass('pg_catalog.pg_dist_partition') is not null)`

/** Returns true if the database has the extension. */
export async function hasCitus(executor: Executor): Promise<boolean> {
  return (await executor.query(`select 1 as found where ${HAS_CITUS}`, [])).rows.length > 0
}

/** Lets the same migrations run on a cluster and on a single server. */
export interface MigrationAdapter {
  /** Prepares `tx` for a migration, and returns the part of it that can run here, with the same positions. */
  adaptMigration(tx: Transaction, sql: string): Promise<string>
}

/** The SQLSTATE of `hf.finish_commits` if it gives up. */
export const UNFINISHED_SQLSTATE = 'HF0C1'
