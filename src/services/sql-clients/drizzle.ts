/**
 * The `holdfast/drizzle` entry point. It runs Drizzle on a handler's transaction.
 *
 * Invariants:
 *   drizzle-uses-the-handler-executor: Every statement from the query builder goes to the handler's executor.
 *   drizzle-transaction-is-a-savepoint: The builder's `transaction()` is a savepoint, because the handler already runs
 *     in a transaction.
 *   drizzle-behaves-like-node-postgres: The builder is that of node-postgres, so results and errors have the forms that
 *     its users know.
 *   savepoints-never-undo-outer-writes: If a rollback to that savepoint would undo a write through the outer builder,
 *     the handler fails.
 */
import { type DrizzleConfig } from 'drizzle-orm'
import {
  drizzle as createBuilder,
  type NodePgClient,
  type NodePgDatabase,
} from 'drizzle-orm/node-postgres'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { NO_ROWS } from '../../core/db/connection.ts'
import { type RunStatement, toPgQuery } from '../../core/db/pg-query.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import {
  DATABASE_OPTIONS,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type HandlerExecutor,
} from '../../core/model/executor.ts'
import { assertDeferrable } from './deferrable.ts'

/** Options for a service database whose handlers use Drizzle. `schema`, `casing` and `logger` are Drizzle's own. */
export interface DrizzleOptions<Schema extends Record<string, unknown>>
  extends DatabaseOptions, Pick<DrizzleConfig<Schema>, 'schema' | 'casing' | 'logger'> {}

/** A query of Drizzle's builder that has not been awaited. */
export interface DrizzleQuery {
  toSQL(): { readonly sql: string; readonly params: readonly unknown[] }
}

/** The `tx` of a handler that uses Drizzle. */
export type DrizzleTransaction<Schema extends Record<string, unknown>> = NodePgDatabase<Schema> & {
  /** Queues a query that has not been awaited. See `HandlerExecutor.defer`. */
  defer(query: DrizzleQuery): void
}

/** Declares a service database whose handlers use Drizzle. */
export function drizzle<Schema extends Record<string, unknown> = Record<string, never>>(
  given: DrizzleOptions<Schema> = {},
): DatabaseDeclaration<DrizzleTransaction<Schema>> {
  assertKnownOptions('drizzle', given, [...DATABASE_OPTIONS, 'schema', 'casing', 'logger'])
  const { schema: _schema, casing: _casing, logger: _logger, ...options } = given
  return { ...options, wrapExecutor: (executor) => createTransaction(executor, given) }
}

/** Creates a Drizzle instance that runs its statements on `executor`. */
function createTransaction<Schema extends Record<string, unknown>>(
  executor: HandlerExecutor,
  options: Pick<DrizzleOptions<Schema>, 'schema' | 'casing' | 'logger' | 'isolation'>,
): DrizzleTransaction<Schema> {
  const { schema, casing, logger = false } = options
  const savepoints = new Savepoints(executor, options)
  const build = (run: RunStatement): NodePgDatabase<Schema> => {
    // Drizzle calls only `query` on a client that is not a pool.
    const client = { query: toPgQuery(run) } as object as NodePgClient
    const config = { client, logger, ...(schema && { schema }), ...(casing && { casing }) }
    return createBuilder<Schema, NodePgClient>(config)
  }
  // A second builder tells nested statements from outer ones. A pool would too, but before 0.45
  // Drizzle recognizes only the pools of its own copy of `pg`.
  let nested: NodePgDatabase<Schema> | undefined
  const transaction: NodePgDatabase<Schema>['transaction'] = async (work, config) =>
    (nested ??= build(savepoints.runNested)).transaction(work, config)
  const defer = (query: DrizzleQuery): void => {
    assertDeferrable(query, 'toSQL', 'tx.defer(tx.delete(carts))')
    const compiled = query.toSQL()
    savepoints.noteOuterWrite()
    executor.defer(compiled.sql, compiled.params)
  }
  return Object.assign(build(savepoints.runOuter), { defer, transaction })
}

/** The handler's transaction fails with this statement, whatever its code catches. */
const LOST_WRITE = `do $$ begin raise exception 'a nested transaction was rolled back, which would also undo a write of the outer tx. Inside it, use the transaction that it passes to you, and run nothing beside it'; end $$`

/**
 * Turns the statements of Drizzle's outermost `transaction()` into those of a savepoint
 * (drizzle-transaction-is-a-savepoint, savepoints-never-undo-outer-writes).
 */
class Savepoints {
  readonly #executor: HandlerExecutor
  readonly #options: DatabaseOptions
  #open: { hasOuterWrite: boolean } | undefined

  constructor(executor: HandlerExecutor, options: DatabaseOptions) {
    this.#executor = executor
    this.#options = options
  }

  readonly runOuter: RunStatement = (text, params, rowMode) => {
    if (!/^\s*select\b/i.test(text)) this.noteOuterWrite()
    return this.#executor.query(text, params, rowMode)
  }

  noteOuterWrite(): void {
    if (this.#open !== undefined) this.#open.hasOuterWrite = true
  }

  readonly runNested: RunStatement = async (text, params, rowMode) => {
    const executor = this.#executor
    const [, command, mode] = /^(begin|commit|rollback)(?: (?!to )(.*))?$/.exec(text) ?? []
    if (command === undefined) return executor.query(text, params, rowMode)
    if (command === 'begin') {
      if (this.#open !== undefined)
        throw nestingError(
          'another `transaction()` of this handler is still open',
          'Await each one, and inside it use the transaction that it passes to you.',
        )
      if (!isSatisfied(mode, this.#options.isolation))
        throw nestingError(
          `a savepoint cannot change its transaction to '${mode}'`,
          "Remove these options. For a stricter isolation, set the database's `isolation`.",
        )
      this.#open = { hasOuterWrite: false }
      return executor.query('savepoint nested')
    }
    if (command === 'rollback') {
      const undone = executor.query('rollback to savepoint nested')
      if (this.#open?.hasOuterWrite === true) executor.defer(LOST_WRITE)
      this.#open = undefined
      await undone
    }
    await executor.query('release savepoint nested')
    this.#open = undefined
    return NO_ROWS
  }
}

function isSatisfied(mode = '', isolation = 'read committed'): boolean {
  const level =
    isolation === 'serializable' ? '(?:serializable|repeatable read|read \\w+)' : 'read \\w+'
  return new RegExp(`^(?:isolation level ${level})? ?(?:read write)?$`).test(mode)
}

function nestingError(detail: string, fix: string): HoldfastError {
  return new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', { detail, fix })
}
