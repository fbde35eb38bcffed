/**
 * Applies Prisma's `?schema=`, which names the schema of the application's tables (ADR 0111).
 *
 * The schema goes in front of the search path that the connection would otherwise have. Holdfast's tables follow it,
 * unless they already exist where that other path leads, as they do after version 0.2, which ignored the parameter.
 */
import { escapeIdentifier } from 'pg'
import { assert } from '../../base/errors/assert.ts'
import { SERVICE_SCHEMA_SQL, URL_SCHEMA_SETTING } from '../framework-schema.ts'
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

const CHOOSE_SCHEMA = `
  -- $1 is the schema that Holdfast's tables would have without the parameter.
  select case
    when to_regnamespace(own) is null and has_schema_privilege(to_regnamespace($1), 'usage') then $1
    else own end as value
  from (select ${SERVICE_SCHEMA_SQL}) as named(own)`

/** Inspects a connection that was opened without the parameter. It leaves no state on the server. */
export async function resolveUrlSchema(connection: PgConnection, name: string): Promise<UrlSchema> {
  const results = await connection.runPipelined<{ value: string }>([
    { text: SET_PATH, params: [name] },
    { text: CHOOSE_SCHEMA, params: [connection.session?.schema] },
  ])
  const [path, schema] = results.map(({ rows }) => rows[0]?.value)
  assert(path !== undefined && schema !== undefined, 'both statements return one row')
  return {
    options: `-c search_path=${escapeOption(path)} -c ${URL_SCHEMA_SETTING}=${escapeOption(name)}`,
    schema,
  }
}

/** Returns the name of a schema as an element of the `search_path` in startup options. */
export function toPathElement(name: string): string {
  return /^[a-z\d_]+$/.test(name) ? name : escapeOption(escapeIdentifier(name))
}

function escapeOption(value: string): string {
  return value.replaceAll(/[\\\s]/g, '\\$&')
}
