/**
 * Adapts migrations that were written for a whole database to a service that has one schema of it.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Transaction } from '../database.ts'
import { DEFAULT_SCHEMA } from '../framework-schema.ts'
import type { Migration } from './migration.ts'

const NAME = String.raw`("[^"]+"|[\w-]+)`

const CREATE_EXTENSION = new RegExp(
  String.raw`^[ \t]*create\s+extension\s+(?:if\s+not\s+exists\s+)?${NAME}(?![^;]*\bschema\b)`,
  'gim',
)

const CREATE_TABLE = new RegExp(
  String.raw`\bcreate\s+table\s+(?:if\s+not\s+exists\s+)?(?:"?public"?\.)?${NAME}\s*\(`,
  'gi',
)

/** The first key is the bytes of 'hold'. The lock is the same for all services of a database. */
const SHAREABLE_EXTENSION = `
  select pg_advisory_xact_lock(1752132708, 0) from pg_available_extension_versions
  where name = $1 and schema is null and 'public' = any(current_schemas(false)) and has_schema_privilege('public', 'create') limit 1`

const HIDDEN_TABLE = `
  select tablename::text as name, current_schema()::text as schema from pg_tables
  where schemaname = 'public' and tablename = any($1::text[]) and 'public' = any(current_schemas(false))
    and not exists (select from pg_tables where schemaname = current_schema()) limit 1`

function unquote(name = ''): string {
  return name.startsWith('"') ? name.slice(1, -1) : name.toLowerCase()
}

/** Returns the file to run. An extension exists once per database, so it is first created where all services see it. */
export async function inOwnSchema(tx: Transaction, migration: Migration): Promise<Migration> {
  if (tx.schema === DEFAULT_SCHEMA) return migration
  let { sql } = migration
  for (const [statement, name] of migration.sql.matchAll(CREATE_EXTENSION)) {
    if ((await tx.query(SHAREABLE_EXTENSION, [unquote(name)])).rowCount === 0) continue
    const create = `create extension if not exists ${name}`
    await tx.script(`${create} schema public cascade`)
    sql = sql.replace(statement, () => create)
  }
  // drizzle-kit creates tables without a schema, but refers to them and to enums as `"public"."name"`.
  return { ...migration, sql: migration.isFromDrizzle ? sql.replaceAll('"public"."', '"') : sql }
}

/** @throws HF_CONFIG_INVALID (effect none) if the service's first tables would hide those of an existing application. */
export async function assertHidesNoTable(
  tx: Transaction,
  files: readonly Migration[],
): Promise<void> {
  if (tx.schema === DEFAULT_SCHEMA) return
  const names = files.flatMap(({ sql }) =>
    Array.from(sql.matchAll(CREATE_TABLE), ([, name]) => unquote(name)),
  )
  const [found] = (await tx.query<{ name: string; schema: string }>(HIDDEN_TABLE, [names])).rows
  if (found === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the table public.${found.name} exists, but the migrations would create an empty ${found.schema}.${found.name}, which hides it`,
    fix: `To use the existing tables, add \`schemaName: 'public'\` to the service's database. If they are unrelated, confirm that with \`schemaName: '${found.schema}'\`.`,
  })
}
