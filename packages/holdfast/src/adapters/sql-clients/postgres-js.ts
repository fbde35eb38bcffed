/**
 * The `holdfast/postgres-js` entry point. It gives handlers a SQL template tag, and lets Holdfast
 * use a caller-managed postgres.js transaction.
 *
 * A postgres.js client owns its connections, so it cannot run on a Holdfast connection. Handlers
 * instead get a tag that resembles its `sql` tag, without the helpers for column lists.
 *
 * Invariants: X1 to X4 of `external-transaction.ts`, and
 *   J1. Strings reach the server unchanged. By default, postgres.js JSON-encodes a string for a
 *       `json` column, which would turn a serialized document into one long scalar.
 */
import {
  assertKnownOptions,
  DATABASE_OPTIONS,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type SqlExecutor,
} from '../../model/index.ts'
import { hasMember, createExternalExecutor, assertNotClient } from './external-transaction.ts'
import { createTemplateTag, type TemplateTag } from './template-sql.ts'

export type { TemplateTag } from './template-sql.ts'

/** Declares a service database whose handlers write SQL as tagged templates. */
export function postgresJs(options: DatabaseOptions): DatabaseDeclaration<TemplateTag> {
  assertKnownOptions('postgresJs', options, DATABASE_OPTIONS)
  return { ...options, wrapExecutor: createTemplateTag }
}

/** The part of the `sql` object from `sql.begin` that Holdfast uses. */
export interface PostgresJsLike {
  unsafe(
    text: string,
    // postgres.js declares its own union of parameter types. `never[]` is assignable to it, so its
    // `sql` object matches this interface without Holdfast importing those types.
    params?: never[],
  ): PromiseLike<readonly unknown[] & { readonly count: number | null }>
  typed(value: never, type: number): unknown
}

/**
 * The OID of PostgreSQL's `unknown` type. The server infers the actual type, and postgres.js does
 * no conversion.
 */
const UNKNOWN = 705

/** Adapts a postgres.js transaction to an executor. */
export function fromPostgresJs(transaction: PostgresJsLike): SqlExecutor {
  assertNotClient('postgres.js', hasMember(transaction, 'begin', 'savepoint'))
  // Each pool has its own copy of this function.
  const notify: unknown = Reflect.get(transaction, 'notify')
  return createExternalExecutor('postgres.js', notify, async (text, params) => {
    const converted = params.map((value) => {
      const formatted = Array.isArray(value) ? formatArray(value) : value
      return typeof formatted === 'string'
        ? transaction.typed(formatted as never, UNKNOWN)
        : (formatted ?? null)
    })
    const rows = await transaction.unsafe(text, converted as never[])
    return { rows: [...rows], rowCount: rows.count ?? rows.length }
  })
}

/**
 * Formats a PostgreSQL array literal. With `fetch_types: false`, postgres.js would omit the braces.
 */
function formatArray(values: readonly unknown[]): string {
  const items = values.map((each) => {
    if (each === null || each === undefined) return 'NULL'
    if (Array.isArray(each)) return formatArray(each)
    const text = typeof each === 'string' ? each : JSON.stringify(each)
    return `"${text.replaceAll(/["\\]/g, String.raw`\$&`)}"`
  })
  return `{${items.join()}}`
}
