/**
 * The database of work that has no shard key: schedules, leaders and authenticators.
 *
 * Such work runs on the first shard. If it used a sharded table, it would see only some of the
 * rows, and a move could lose its writes. Its transaction is therefore rolled back if it has.
 *
 * The reverse holds too: work that has a shard key may not write to a table that has none, because
 * the write would reach one shard's copy and stay behind in a move.
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import { SERVICE_BUCKET, WRONG_SHARD_SQLSTATE } from '../../../core/db/tables/buckets.ts'
import type { Statement } from '../../../core/db/connection.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { quoteTable } from './bucket-tables.ts'

const MARK_ROWS: Statement = {
  text: `select set_config('holdfast.bucket', '${SERVICE_BUCKET}', true)`,
  params: [],
}

// Every statement locks the tables that it uses until its transaction ends. One that names a
// partition need not lock the partitioned table.
const FIND_USED = `
  select relation::regclass::text as name from pg_locks
  where pid = pg_backend_pid() and locktype = 'relation'
    and coalesce(pg_partition_root(relation)::oid, relation) in (
      select to_regclass(name)::oid from unnest($1::text[]) as name)`

// Reads, row locks and foreign key checks take one of the two weakest modes.
const FIND_WRITTEN = `${FIND_USED} and mode not in ('AccessShareLock', 'RowShareLock')`

/** Wraps the first shard's database. Only transactions can run the application's statements. */
export function withoutShardedTables(first: Database, sharding: Sharding): Database {
  const tables = Object.keys(sharding.tables).map(quoteTable)
  const transaction: Database['transaction'] = (options, work) =>
    first
      .transaction(options, async (tx) => {
        if (options.readOnly !== true) tx.beforeCommit(MARK_ROWS)
        const value = await work(tx)
        const { rows } = await tx.frameworkQuery<{ name: string }>(FIND_USED, [tables])
        if (rows[0] === undefined) return value
        throw missingKeyError(rows[0].name)
      })
      .catch(explainRowFence)
  // A proxy keeps the optional methods of the database, whichever it has.
  return new Proxy(first, {
    get(target, name) {
      if (name === 'transaction') return transaction
      if (name === 'base') return target
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

/** The row fence can reject a statement first, with an error that suggests a retry. */
function explainRowFence(error: unknown): never {
  const { sqlState, table } = Object(findDatabaseError(error)?.data)
  throw sqlState === WRONG_SHARD_SQLSTATE && table ? missingKeyError(table) : error
}

function missingKeyError(table: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `the sharded table ${table} was used without a shard key`,
    fix: "Schedules, leaders and authenticators can use only `unshardedTables`. Call one of the service's operations, or emit an event that it subscribes to (docs/services/sharding.md).",
  })
}

/** Makes the work of a bucket fail if it writes to one of the `unshardedTables`. */
export function withoutUnshardedWrites<T>(
  { unshardedTables }: Sharding,
  work: (tx: Transaction) => Promise<T>,
): (tx: Transaction) => Promise<T> {
  if (unshardedTables.length === 0) return work
  const tables = unshardedTables.map(quoteTable)
  return async (tx) => {
    const value = await work(tx)
    const { rows } = await tx.frameworkQuery<{ name: string }>(FIND_WRITTEN, [tables])
    if (rows[0] === undefined) return value
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: `a handler with a shard key wrote to the unsharded table ${rows[0].name}, of which each shard has its own copy`,
      fix: 'Give the table a shard key column and list it in `tables`, or move it to an unsharded service (docs/services/sharding.md).',
    })
  }
}
