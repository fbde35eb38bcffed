/**
 * Adapts a caller-managed `pg`, PGlite or Prisma transaction to an executor.
 *
 * The adapters are structurally typed, so they accept a
 * `pg.Client`, a pooled client or any wrapper with a compatible `query` method. Kysely, Drizzle and
 * postgres.js have their own entry points.
 *
 * Invariants: X1 to X4 of `external-transaction.ts`.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { SqlExecutor } from '../../model/index.ts'
import { DEFAULT_TYPES } from '../postgres/driver-isolation.ts'
import { hasMember, createExternalExecutor, assertNotClient } from './external-transaction.ts'

/** The part of a `pg` client that Holdfast uses. The caller must already have sent `begin`. */
export interface PgLike {
  query(
    text: string,
    params?: unknown[],
  ): Promise<{ readonly rows: unknown[]; readonly rowCount: number | null }>
}

/**
 * Adapts a `pg` client with an open transaction to an executor. The executor ignores custom type
 * parsers, unless the client is a wrapper that has only `query`.
 */
export function fromPg(client: PgLike): SqlExecutor {
  assertNotClient('pg', hasMember(client, 'totalCount'))
  const isDriver = hasMember(client, 'getTypeParser')
  return createExternalExecutor('pg', client, async (text, params) => {
    // The driver's own client also accepts an object in place of the text.
    const query = isDriver ? ({ text, types: DEFAULT_TYPES } as never) : text
    const { rows, rowCount } = await client.query(query, params)
    if (!Array.isArray(rows))
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail:
          '`fromPg` needs a `pg` client, but the `query` of this object returns something else',
        fix: "Pass the ORM's underlying connection. With TypeORM, that is `await manager.queryRunner.connect()`.",
      })
    return { rows, rowCount: rowCount ?? rows.length }
  })
}

/** The part of a PGlite transaction that Holdfast uses. */
export interface PgliteLike {
  query(
    text: string,
    params?: unknown[],
    options?: { parsers: Record<number, (text: string) => unknown> },
  ): Promise<{ readonly rows: unknown[]; readonly affectedRows?: number }>
}

/** Reads `bigint` as text, like `pg`. By default, PGlite reads it as a number if it fits. */
const PARSERS = { 20: String }

/** Adapts a PGlite transaction to an executor. */
export function fromPglite(transaction: PgliteLike): SqlExecutor {
  assertNotClient('PGlite', hasMember(transaction, 'transaction', 'rollback'))
  return createExternalExecutor('PGlite', transaction, async (text, params) => {
    const { rows, affectedRows = 0 } = await transaction.query(text, params, { parsers: PARSERS })
    return { rows, rowCount: Math.max(rows.length, affectedRows) }
  })
}

/** The part of the client from Prisma's `$transaction` that Holdfast uses. */
export interface PrismaLike {
  $queryRawUnsafe(text: string, ...params: unknown[]): PromiseLike<unknown>
  $executeRawUnsafe(text: string, ...params: unknown[]): PromiseLike<number>
}

/**
 * Matches statements that return rows. For other statements, Prisma reports only the affected row
 * count.
 */
const RETURNS_ROWS = /^(?:\s|--.*\n)*(?:select|values|table|show)\b|\breturning\b/i

/** Adapts a Prisma interactive transaction to an executor. */
export function fromPrisma(transaction: PrismaLike): SqlExecutor {
  assertNotClient('Prisma', typeof Reflect.get(transaction, '$connect') === 'function')
  const engine: unknown = Reflect.get(transaction, '_engine')
  return createExternalExecutor('Prisma', engine, async (text, params) => {
    if (!RETURNS_ROWS.test(text))
      return { rows: [], rowCount: await transaction.$executeRawUnsafe(text, ...params) }
    const result = await transaction.$queryRawUnsafe(text, ...params)
    const rows: unknown[] = Array.isArray(result) ? result : []
    return { rows, rowCount: rows.length }
  })
}
