/**
 * The `holdfast/drizzle` entry point. It runs Drizzle on a handler's transaction, and lets Holdfast
 * use a caller-managed Drizzle transaction.
 *
 * Invariants: X1 to X4 of `external-transaction.ts`, and
 *   D1. Every statement from the query builder goes to the handler's executor.
 *   D2. The builder's `transaction()` throws, because the handler already runs in a transaction.
 *   D3. Values are mapped by column position, because joined tables may have columns with the same
 *       name.
 */
import { type SQL, sql } from 'drizzle-orm'
import { drizzle as remote, type PgRemoteDatabase } from 'drizzle-orm/pg-proxy'
import { HoldfastError } from '../../base/errors/index.ts'
import {
  assertKnownOptions,
  DATABASE_OPTIONS,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type HandlerExecutor,
  type Rows,
  type SqlExecutor,
} from '../../model/index.ts'
import { assertDeferrable } from './deferrable.ts'
import { hasMember, createExternalExecutor, assertNotClient } from './external-transaction.ts'

/** Options for a service database whose handlers use Drizzle. */
export interface DrizzleOptions<Schema extends Record<string, unknown>> extends DatabaseOptions {
  /**
   * The tables and relations. They are required for relational queries such as
   * `tx.query.orders.findMany`.
   */
  readonly schema?: Schema
}

/** A query of Drizzle's builder that has not been awaited. */
export interface DrizzleQuery {
  toSQL(): { readonly sql: string; readonly params: readonly unknown[] }
}

/** The `tx` of a handler that uses Drizzle. */
export type DrizzleTransaction<Schema extends Record<string, unknown>> =
  PgRemoteDatabase<Schema> & {
    /** Queues a query that has not been awaited. See `HandlerExecutor.defer`. */
    defer(query: DrizzleQuery): void
  }

/** Declares a service database whose handlers use Drizzle. */
export function drizzle<Schema extends Record<string, unknown> = Record<string, never>>({
  schema,
  ...options
}: DrizzleOptions<Schema>): DatabaseDeclaration<DrizzleTransaction<Schema>> {
  assertKnownOptions('drizzle', options, [...DATABASE_OPTIONS, 'schema'])
  const config = schema === undefined ? {} : { schema }
  const wrapExecutor = (executor: HandlerExecutor): DrizzleTransaction<Schema> => {
    const builder = remote<Schema>(
      // `all` expects array-mode rows, and `execute` expects rows keyed by column name.
      (text, params, method) => executor.query(text, params, method === 'all' ? 'array' : 'object'),
      config,
    )
    const defer = (query: DrizzleQuery): void => {
      assertDeferrable(query, 'toSQL', 'tx.defer(tx.delete(carts))')
      const compiled = query.toSQL()
      executor.defer(compiled.sql, compiled.params)
    }
    return Object.assign(builder, { transaction: rejectNestedTransaction, defer })
  }
  return { ...options, wrapExecutor }
}

async function rejectNestedTransaction(): Promise<never> {
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: 'a handler already runs in a transaction and cannot begin another',
    fix: 'Use `tx` directly. If the work must commit twice, split it into two handlers.',
  })
}

/**
 * The part of a Drizzle transaction that Holdfast uses. The driver can be `pg`, postgres.js or
 * PGlite.
 */
export interface DrizzleLike {
  execute(query: SQL): PromiseLike<unknown>
}

/**
 * Adapts a caller-managed Drizzle transaction to an executor, for use with `outbox` and `runOnce`.
 */
export function fromDrizzle(transaction: DrizzleLike): SqlExecutor {
  assertNotClient('Drizzle', usesPool(transaction))
  return createExternalExecutor('Drizzle', async (text, params) =>
    toRows(await transaction.execute(withParams(text, params))),
  )
}

/**
 * Returns true if `database` is a Drizzle database on a connection pool. A database exposes
 * `$client`, and a transaction does not. A database on a single connection does not count, because
 * that connection may be in a transaction.
 */
function usesPool(database: object): boolean {
  const client: unknown = Reflect.get(database, '$client')
  const isObject = typeof client === 'function' || (typeof client === 'object' && client !== null)
  return isObject && (hasMember(client, 'totalCount') || hasMember(client, 'begin', 'savepoint'))
}

/** Builds a Drizzle statement from SQL text and parameters. An array remains a single parameter. */
function withParams(text: string, params: readonly unknown[]): SQL {
  const parts = text.split(/\$(\d+)/)
  return sql.join(
    parts.map((part, index) =>
      index % 2 === 0 ? sql.raw(part) : sql`${sql.param(params[Number(part) - 1] ?? null)}`,
    ),
  )
}

/** Normalizes a result, which Drizzle returns in the format of the underlying driver. */
function toRows(result: unknown): Rows<unknown> {
  const rows: unknown = Array.isArray(result) ? result : Reflect.get(Object(result), 'rows')
  const all: unknown[] = Array.isArray(rows) ? [...rows] : []
  const counts = ['rowCount', 'count', 'affectedRows'].map((name): unknown =>
    Reflect.get(Object(result), name),
  )
  return { rows: all, rowCount: Math.max(all.length, ...counts.map((each) => Number(each ?? 0))) }
}
