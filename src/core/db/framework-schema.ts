/**
 * Names the schema that holds Holdfast's tables, so that services and environments can share a database (ADR 0051).
 *
 * Holdfast's SQL is written with the schema `hf`. An application whose own tables are in the schema
 * `orders` has Holdfast's in `hf_orders`, and the name is replaced just before a statement is sent.
 *
 * Invariants:
 *   only-own-statements-are-rewritten: Only the text of Holdfast's own statements is changed: never a parameter, a
 *     statement of the application, or a script.
 *   schema-name-needs-no-quotes: The name is a valid identifier without quotes.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from './connection.ts'
import type { Transaction } from './database.ts'

/** The schema that Holdfast's SQL is written with. */
export const DEFAULT_SCHEMA = 'hf'

/** Selects the name of each schema that has Holdfast's tables and that the current role may use. */
export const USABLE_SCHEMAS_SQL: string = `
  select nspname::text as name from pg_catalog.pg_namespace n
  where nspname ~ '^hf(_[a-z0-9_]+)?$' and has_schema_privilege(n.oid, 'usage') and exists (
    select from pg_catalog.pg_class where relnamespace = n.oid and relname = 'migration')`

/** The setting in which a connection has the value of its URL's `?schema=`. */
export const URL_SCHEMA_SETTING = 'holdfast.url_schema'

/** Returns a SQL expression for the first element of a search path, without quotes. It is null for an empty path. */
export const firstOnPathSql = (path: string): string => `(
  select nullif(coalesce(replace(part[2], '""', '"'), lower(part[4])), '')::name::text
  from regexp_match(${path}, '^ *("(([^"]|"")*)"|([^, ]+))') as part)`

/** A SQL expression for the first schema of the search path. It need not exist yet. */
export const FIRST_SCHEMA_SQL: string = `coalesce(
  nullif(${firstOnPathSql("current_setting('search_path')")}, '$user'), current_schema()::text)`

/** Returns a SQL expression for the schema of Holdfast's tables that belongs to a schema of the application. */
export const frameworkSchemaSql = (name: string): string => `case
  when coalesce(${name}, 'public') in ('public', 'pg_catalog') then 'hf'
  when ${name} ~ '^[a-z0-9_]{1,40}$' then 'hf_' || ${name}
  else 'hf_' || left(encode(sha256(convert_to(${name}, 'UTF8')), 'hex'), 16) end`

/** A SQL expression for the schema of Holdfast's tables that belongs to the connection's search path. */
export const SERVICE_SCHEMA_SQL: string = `(
  select ${frameworkSchemaSql('name')} from (select ${FIRST_SCHEMA_SQL}) as first(name))`

/** Returns the name of a schema as an element of the `search_path` in startup options. */
export function toPathElement(name: string): string {
  return /^[a-z\d_]+$/.test(name) ? name : escapeOption(`"${name.replaceAll('"', '""')}"`)
}

/** Escapes a value for startup options. */
export function escapeOption(value: string): string {
  return value.replaceAll(/[\\\s]/g, '\\$&')
}

/** Replaces `hf.` in one of Holdfast's own statements or channel names. */
export function qualify(text: string, schema: string = DEFAULT_SCHEMA): string {
  if (schema === DEFAULT_SCHEMA) return text
  assert(/^hf_[a-z0-9_]+$/.test(schema), "the name of Holdfast's schema needs no quotes")
  return text.replaceAll(/\bhf\./g, `${schema}.`)
}

/** Creates the error of `only-operators-skip-versions`. */
export function manualUpgradeError(): HoldfastError {
  return new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
    detail: 'the tables are from a version of Holdfast that must not run during their upgrade',
    fix:
      'Stop every process of that version, back up the database, ' +
      'and run `holdfast migrate` from this release (docs/library/upgrades.md).',
  })
}

/** Runs Holdfast's statements in a handler's transaction, without the handler's role. */
export function frameworkExecutor(tx: Transaction): Executor {
  return { '~schema': tx['~schema'], query: (text, params) => tx.frameworkQuery(text, params) }
}
