/**
 * Lends a service's database to a library that expects a pool of node-postgres.
 *
 * Invariants:
 *   borrowed-statements-run-in-transactions: Every statement runs in one of Holdfast's transactions, so it has a time
 *     limit, and a share of the connections.
 *   borrowed-connections-keep-no-state: No state outlives a transaction, because handlers use the same connections.
 *   library-transactions-are-never-retried: A library's transaction is never run again. The library gets the conflict.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { currentShareClaim } from '../db/connection-share.ts'
import type { Database, TransactionOptions } from '../db/database.ts'
import { NO_ROWS } from '../db/connection.ts'
import { type RunStatement, toPgQuery } from '../db/pg-query.ts'
import { sanitizeSql } from '../db/statement-span.ts'
import { invalidDeclaration } from '../model/options.ts'
import type { PgPool, PgQuery } from '../model/dependency.ts'
import type { Work } from '../runtime/work.ts'
import type { SqlExecutor } from '../model/executor.ts'

const TRANSACTION_MS = 30_000

const SESSION_STATE =
  /^(?:set (?!local |transaction |constraints )|(?:listen|prepare|reset|discard) |create temp)|\bpg_(?:try_)?advisory_lock/i

/** A transaction that a library has begun. */
interface OpenTransaction {
  readonly executor: SqlExecutor
  end(isCommit: boolean): Promise<void>
}

/** Returns the pool of a service. `open` resolves when its database is migrated. */
export function borrowPool(
  { name, db }: Pick<Work, 'name' | 'db'>,
  open: () => Promise<Database>,
): PgPool {
  return new BorrowedPool(async () => {
    if (db.sharding === undefined) return open()
    throw invalidDeclaration(`'${name}'`, 'a sharded database has no `pool`')
  })
}

class BorrowedPool implements PgPool {
  /** Drizzle recognizes a pool by this name, which a minifier would change. */
  static readonly name = 'BorrowedPool'
  readonly query: PgQuery
  readonly options = {}
  readonly #open: () => Promise<Database>
  readonly #single: RunStatement

  constructor(open: () => Promise<Database>) {
    this.#open = open
    this.#single = async (text, params, rowMode) =>
      (await open()).transaction(optionsOf(''), (tx) => tx.application.query(text, params, rowMode))
    this.query = toPgQuery(async (text, params, rowMode) => {
      check(text)
      return this.#single(text, params, rowMode)
    })
  }

  async connect(): ReturnType<PgPool['connect']> {
    let current: Promise<OpenTransaction> | undefined
    const end = async (isCommit: boolean): Promise<void> => {
      const ending = current
      current = undefined
      await (isCommit ? (await ending)?.end(true) : ending?.then((each) => each.end(false), ignore))
    }
    const query = toPgQuery(async (text, params, rowMode) => {
      const statement = check(text)
      if (/^(?:begin|start transaction)\b/i.test(statement))
        await (current ??= this.#begin(optionsOf(statement)))
      else if (/^(?:commit|end|rollback|abort)(?: work| transaction)? ?;?$/i.test(statement))
        await end(/^(?:commit|end)/i.test(statement))
      else if (current === undefined) return this.#single(text, params, rowMode)
      else return (await current).executor.query(text, params, rowMode)
      return NO_ROWS
    })
    return { query, release: () => void end(false) }
  }

  /** The service closes the connections. */
  async end(): Promise<void> {}

  async #begin(options: TransactionOptions): Promise<OpenTransaction> {
    const begun = Promise.withResolvers<SqlExecutor>()
    const decision = Promise.withResolvers<boolean>()
    let hasRun = false
    const done = (await this.#open()).transaction(options, async (tx) => {
      if (hasRun) throw conflictError()
      hasRun = true
      begun.resolve(tx.application)
      if (!(await decision.promise)) throw new Error('the library has rolled back')
    })
    done.catch(begun.reject)
    const end = (isCommit: boolean): Promise<void> => {
      decision.resolve(isCommit)
      return isCommit ? done : done.catch(ignore)
    }
    return { executor: await begun.promise, end }
  }
}

function ignore(): void {}

/**
 * Returns the statement without comments and literals.
 * @throws HF_DB_OUTSIDE_TRANSACTION (borrowed-connections-keep-no-state)
 */
function check(text: string): string {
  const statement = sanitizeSql(text, Infinity)
  if (!SESSION_STATE.test(statement)) return statement
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: `'${statement.slice(0, 40)}' changes the session, which a borrowed pool shares with Holdfast`,
    fix: 'Use SET LOCAL or pg_advisory_xact_lock in a transaction, or give the library its own pool.',
  })
}

function optionsOf(begin: string): TransactionOptions {
  const isolation = (['serializable', 'repeatable read'] as const).find((each) =>
    begin.toLowerCase().includes(each),
  )
  return {
    timeoutMs: TRANSACTION_MS,
    isolation: isolation ?? 'read committed',
    readOnly: /read only/i.test(begin),
    share: currentShareClaim(),
  }
}

function conflictError(): HoldfastError {
  const cause = Object.assign(new Error('could not serialize access'), { code: '40001' })
  return new HoldfastError('HF_DB_CONFLICT', { detail: 'the transaction had a conflict', cause })
}
