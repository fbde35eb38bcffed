/**
 * Builds the error for a statement of a migration that the server rejected.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import { fileNameOf, type Migration } from './migration.ts'
import { NO_TRANSACTION, type Step } from './migration-plan.ts'

/** active_sql_transaction and invalid_transaction_termination. */
const REFUSED_IN_TRANSACTION = new Set(['25001', '2D000'])

/** duplicate_table and duplicate_object. */
const ALREADY_EXISTS = new Set(['42P07', '42710'])

const DUPLICATE_SCHEMA = '42P06'
const UNDEFINED_SCHEMA = '3F000'

/** The SQLSTATE insufficient_privilege. */
export const NOT_PERMITTED = '42501'

/** The fix for a role that may not apply a migration. */
export const MIGRATION_ROLE_FIX =
  'This role may not make the change. Run `holdfast migrate` as the migration role, which owns the tables, and then start again. Give that command the same environment variables, except for the role. If this is that role, grant it the missing privilege.'

const SCHEMA_RECIPE = 'docs/services/migrations.md#a-schema-per-service'

/** Returns true if the statement failed because it cannot run in a transaction. */
export function isRefusedInTransaction(error: unknown): boolean {
  return REFUSED_IN_TRANSACTION.has(sqlStateOf(error) ?? '')
}

/** Returns the SQLSTATE of a database error or of HF_MIGRATION_FAILED. */
export function sqlStateOf(error: unknown): string | undefined {
  const data = isHoldfastError(error) ? error.data : undefined
  const sqlState: unknown = data instanceof Object ? Reflect.get(data, 'sqlState') : undefined
  return typeof sqlState === 'string' ? sqlState : undefined
}

/** Creates HF_MIGRATION_FAILED. `step` is the part that failed, if the file runs in steps. */
export function migrationFailedError(
  migration: Migration,
  error: unknown,
  step?: Step,
): HoldfastError {
  if (isHoldfastError(error) && ['HF_DB_UNREACHABLE', 'HF_CONFIG_INVALID'].includes(error.code))
    return error
  const { message, code, position } = parseServerError(isHoldfastError(error) ? error.cause : error)
  const before = migration.sql.slice(0, step?.offset ?? 0)
  // PostgreSQL counts characters from 1, not UTF-16 code units.
  const within = Array.from(step?.sql ?? migration.sql).slice(0, (position ?? 1) - 1)
  const lineNumber = `${before}${within.join('')}`.split('\n').length
  const line = position === undefined && step === undefined ? '' : `, line ${lineNumber}`
  const sqlState = code === undefined ? '' : ` (SQLSTATE ${code})`
  const description = message ?? (isError(error) ? error.message : String(error))
  const fix = fixFor(migration, code ?? '', description, step)
  return new HoldfastError('HF_MIGRATION_FAILED', {
    detail: `${fileNameOf(migration)}${line}: ${description}${sqlState}`,
    data: { file: fileNameOf(migration), sqlState: code ?? null },
    ...(fix === undefined ? {} : { fix }),
    ...(step === undefined ? {} : { effect: 'unknown' }),
    cause: error,
  })
}

function fixFor(
  migration: Migration,
  code: string,
  message: string,
  step: Step | undefined,
): string | undefined {
  if (/^extension ".*" is not available/.test(message))
    return "On a PostgreSQL server, install the extension's package. The embedded database of `holdfast dev` and `holdfast sim` has the extensions that PGlite bundles, and those of installed packages such as @electric-sql/pglite-pgvector. For any other, set DATABASE_URL to develop against a server, or make the statement conditional (docs/services/migrations.md#extensions)."
  const schemaFix = schemaFixFor(step?.sql ?? migration.sql, code, message)
  if (schemaFix !== undefined) return schemaFix
  if (code === NOT_PERMITTED) return MIGRATION_ROLE_FIX
  if (step !== undefined)
    return 'This file runs in steps, and those before this line stay applied. Correct the data or the failed statement. The next run continues with it.'
  if (REFUSED_IN_TRANSACTION.has(code))
    return `Add the line \`${NO_TRANSACTION}\` to the file. None of its changes were applied.`
  if (ALREADY_EXISTS.has(code))
    return `Correct the migration file. None of its changes were applied. If another tool has already applied it, record that with \`holdfast migrate --service <name> --baseline ${fileNameOf(migration)}\`.`
  return undefined
}

/** Recognizes the failures of generated SQL when the service has a schema of its own. */
function schemaFixFor(sql: string, code: string, message: string): string | undefined {
  const isAboutPublic = /for schema public$|"public\.[^"]+" does not exist$/.test(message)
  if (isAboutPublic && /\bpublic"?\./i.test(sql))
    return `The file names the schema public, but the service may have its own. Remove that name, or set \`schemaName: 'public'\` (${SCHEMA_RECIPE}).`
  if (code === DUPLICATE_SCHEMA && /"hf(?:_\w+)?"/.test(message))
    return "The file contains Holdfast's own schema. Dump the application's tables with `pg_dump --schema-only --exclude-schema=hf --exclude-schema='hf_*'`."
  const isDenied = code === NOT_PERMITTED && message.includes('for database')
  if ((isDenied && /\bcreate\s+schema\b/i.test(sql)) || code === DUPLICATE_SCHEMA)
    return `Create the schema only if it is missing, in a DO block, because even CREATE SCHEMA IF NOT EXISTS needs a privilege on the database. With Drizzle, do not export the pgSchema (${SCHEMA_RECIPE}). If another tool has already applied the file, record that with \`holdfast migrate --service <name> --baseline <file>\`.`
  if (code === UNDEFINED_SCHEMA && message.endsWith('does not exist'))
    return `Add a first migration that creates the schema if it is missing (${SCHEMA_RECIPE}).`
  return undefined
}

/**
 * Extracts the server's message, SQLSTATE and position. The message is safe to show: a migration
 * has no parameters, so it reveals nothing that is not already in the file.
 */
function parseServerError(cause: unknown): { message?: string; code?: string; position?: number } {
  if (!isError(cause)) return {}
  const code: unknown = Reflect.get(cause, 'code')
  const position = Number(Reflect.get(cause, 'position'))
  return {
    message: cause.message,
    ...(typeof code === 'string' ? { code } : {}),
    ...(position >= 1 ? { position } : {}),
  }
}
