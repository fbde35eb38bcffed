/**
 * Runs linearizable queries.
 *
 * A primary that has been replaced still serves reads, and cannot tell that it is out of date. It
 * cannot commit, though, because its synchronous standbys now follow the new primary. So the query's
 * own transaction ends with a quorum commit, which also proves that everything it saw is replicated.
 */
import type { Database, Transaction, TransactionOptions } from '../../core/db/database.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { Service } from '../model/service.ts'

/** Runs `work` in a read-only transaction. @throws HF_DB_NO_QUORUM (effect none), HF_DB_* */
export async function readLinearizably<T>(
  database: Database,
  options: TransactionOptions,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  // An embedded database cannot be replaced.
  if (database.verifyQuorum === undefined) return database.transaction(options, work)
  try {
    return await database.transaction({ ...options, readOnly: false }, async (tx) => {
      await tx.script('set transaction read only')
      return work(tx)
    })
  } catch (cause) {
    if (!isHoldfastError(cause) || cause.effect === 'none') throw cause
    if (cause.code !== 'HF_DB_COMMIT_UNKNOWN' && cause.code !== 'HF_DB_NO_QUORUM') throw cause
    const detail = 'the server could not prove to a linearizable query that it is the primary'
    throw new HoldfastError('HF_DB_NO_QUORUM', { detail, cause })
  }
}

/** @throws HF_CONFIG_INVALID (effect none) if the database cannot keep a declared promise. */
export function verifyLinearizable({ name, contract, db }: Service, database: Database): void {
  if (database.isServer !== true || db.durability === 'quorum') return
  for (const [query, operation] of Object.entries(contract['~contract'].operations)) {
    if (operation.kind !== 'query' || operation.freshness !== 'linearizable') continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${name}.${query} is linearizable, but without synchronous standbys a server cannot prove that it is still the primary`,
      fix: "Declare durability: 'quorum' for the service's database (docs/services/postgres.md), or freshness: 'primary' for the query.",
    })
  }
}
