/**
 * Applies Prisma's `?schema=`, which names the schema of the application's tables (ADR 0145).
 *
 * The schema goes in front of the search path that the connection would otherwise have. Holdfast's tables follow it,
 * unless the owner of the tables on that other path has recorded this very value (recorded-tables-stay-in-place in
 * `../schema-choice.ts`).
 */
import { assert } from '../../base/errors/assert.ts'
import { escapeOption, SERVICE_SCHEMA_SQL, URL_SCHEMA_SETTING } from '../framework-schema.ts'
import { hasOwnerSql, readOwners, urlSchemaOf } from '../owner-records.ts'
import type { PgConnection } from './connection.ts'

/** How to connect with a URL that has the parameter. */
export interface UrlSchema {
  /** The startup options to add. */
  readonly options: string
  /** The schema of Holdfast's tables. */
  readonly schema: string
}

const SET_PATH = `
  -- Put the schema $1 first until the transaction ends.
  select set_config('search_path', string_agg(quote_ident(name), ',' order by position), true) as value
  from unnest($1::name || array_remove(current_schemas(false), $1::name)) with ordinality as path(name, position)`

const SELECT_SCHEMA = `select ${SERVICE_SCHEMA_SQL} as value`

const SELECT_EARLIER_SCHEMA = `
  -- $1 is the schema that Holdfast's tables would have without the parameter.
  select $1::text as value
  where to_regnamespace(${SERVICE_SCHEMA_SQL}) is null
    and has_schema_privilege(to_regnamespace($1::text), 'usage')
    and ${hasOwnerSql('$1::text')}`

/** Inspects a connection that was opened without the parameter. It leaves no state on the server. */
export async function resolveUrlSchema(connection: PgConnection, name: string): Promise<UrlSchema> {
  const results = await connection.runPipelined<{ value: string }>([
    { text: SET_PATH, params: [name] },
    { text: SELECT_SCHEMA, params: [] },
    { text: SELECT_EARLIER_SCHEMA, params: [connection.session?.schema] },
  ])
  const [path, schema, earlier] = results.map(({ rows }) => rows[0]?.value)
  assert(path !== undefined && schema !== undefined, 'the first two statements return one row')
  const [owner] = await readOwners(connection, earlier === undefined ? [] : [earlier])
  return {
    options: `-c search_path=${escapeOption(path)} ${toUrlSchemaOption(name)}`,
    schema: owner !== undefined && urlSchemaOf(owner) === name ? owner.schema : schema,
  }
}

/** Returns the startup option from which the server can tell the URL's `?schema=`. */
export function toUrlSchemaOption(name: string): string {
  return `-c ${URL_SCHEMA_SETTING}=${escapeOption(name)}`
}
