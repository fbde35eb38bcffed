/**
 * Decides how a migration file runs: in one transaction, or in steps because PostgreSQL refuses one
 * of its statements in a transaction. Performs no I/O.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { fileNameOf, type Migration } from './migration.ts'
import { type ScriptStatement, splitScript } from './sql-script.ts'

/** The line that makes every statement of a file a step of its own. */
export const NO_TRANSACTION = '-- holdfast:no-transaction'

/**
 * A step in a transaction that leaves a position in this setting is not complete. It commits, and then runs again with
 * that position.
 */
export const RESUME_SETTING = 'holdfast.resume_after'

/** Consecutive statements of a file that succeed or fail together. */
export interface Step {
  readonly sql: string
  /** The offset of `sql` in the file. */
  readonly offset: number
  /** The number of the file's statements that are complete after this step. */
  readonly doneAfter: number
  /**
   * `either` is tried in a transaction first, and runs without one if the server refuses that.
   */
  readonly mode: 'transaction' | 'standalone' | 'either'
}

const STANDALONE =
  /^(?:(?:create (?:unique )?|drop )index concurrently|reindex\b.* concurrently|alter table .* detach partition .* concurrently$|vacuum)\b/is
const BEGIN = /^(?:begin|start transaction)\b/i
const COMMIT = /^(?:commit|end)(?: work| transaction)?$/i
const ENDS_TRANSACTION =
  /^(?:commit|end|abort|prepare transaction|rollback(?! (?:work |transaction )?to ))\b/i
/** A new enum value cannot be used before it is committed. */
const ADDS_ENUM_VALUE = /^alter type .* add value\b/is
/** The first group lasts for one transaction anyway, and Holdfast sets the timeouts of each step. */
const SESSION_SETTING =
  /^(?:set (?!local |constraints |transaction |(?:session )?\w+_timeout )|select (?:pg_catalog \. )?set_config \( '' , '' , false )/i

/**
 * Returns the script that applies the file in one transaction, or `undefined` if it needs steps.
 *
 * Prisma wraps changes to an enum in BEGIN and COMMIT. In a generated file these are blanked out,
 * which keeps the file atomic and the positions in error messages right.
 *
 * @throws HF_MIGRATION_INVALID if the file would end that transaction.
 */
export function atomicScriptOf(migration: Migration): string | undefined {
  const { sql, path } = migration
  if (hasDirective(sql)) return undefined
  const statements = splitScript(sql)
  if (statements.some(({ code }) => STANDALONE.test(code))) return undefined
  const control = statements.filter(({ code }) => BEGIN.test(code) || COMMIT.test(code))
  assertKeepsTransaction(migration, path === undefined ? statements : withoutCommits(statements))
  if (path === undefined || control.length === 0) return sql
  if (statements.some(({ code }) => ADDS_ENUM_VALUE.test(code))) return undefined
  return control.reduce(
    (text, { start, end }) =>
      text.slice(0, start) + text.slice(start, end).replaceAll(/[^\n]/gu, ' ') + text.slice(end),
    sql,
  )
}

/**
 * Returns the step that follows the first `done` statements, or `undefined` if none is left.
 *
 * @throws HF_MIGRATION_INVALID if the file changes a setting for the session, or ends a transaction
 *   other than with a plain COMMIT.
 */
export function nextStep(migration: Migration, done: number): Step | undefined {
  const { sql } = migration
  const statements = splitScript(sql)
  assertNoSessionSetting(migration, statements)
  assertKeepsTransaction(migration, withoutCommits(statements))
  const isControl = ({ code }: ScriptStatement): boolean => BEGIN.test(code) || COMMIT.test(code)
  const from = statements.findIndex((each, index) => index >= done && !isControl(each))
  const first = statements[from]
  if (first === undefined) return undefined
  const single = { sql: first.text, offset: first.start, doneAfter: from + 1 }
  if (STANDALONE.test(first.code)) return { ...single, mode: 'standalone' }
  const isInBlock = BEGIN.test(statements[from - 1]?.code ?? '')
  if (hasDirective(sql) && !isInBlock) return { ...single, mode: 'either' }
  const boundary = statements.findIndex(
    (each, index) => index > from && (isControl(each) || STANDALONE.test(each.code)),
  )
  const doneAfter = boundary === -1 ? statements.length : boundary
  const text = sql.slice(first.start, statements[doneAfter - 1]?.end)
  return { sql: text, offset: first.start, doneAfter, mode: 'transaction' }
}

/** Returns the text of the first `count` statements, to detect that one of them was edited. */
export function firstStatements({ sql }: Migration, count: number): string {
  return splitScript(sql)
    .slice(0, count)
    .map(({ text }) => text)
    .join(';\n')
}

function hasDirective(sql: string): boolean {
  return /^\s*--\s*holdfast:\s*no-transaction\s*$/m.test(sql)
}

function withoutCommits(statements: readonly ScriptStatement[]): readonly ScriptStatement[] {
  return statements.filter(({ code }) => !COMMIT.test(code))
}

/** The changes would commit without their record, and every restart would repeat them. */
function assertKeepsTransaction(
  migration: Migration,
  statements: readonly ScriptStatement[],
): void {
  const ending = statements.find(({ code }) => ENDS_TRANSACTION.test(code))
  if (ending === undefined) return
  throw new HoldfastError('HF_MIGRATION_INVALID', {
    detail: `${fileNameOf(migration)} ends its transaction with '${ending.code.slice(0, 40)}'`,
    fix: 'Remove BEGIN, COMMIT and ROLLBACK from the file. Holdfast begins and ends the transaction.',
  })
}

function assertNoSessionSetting(
  migration: Migration,
  statements: readonly ScriptStatement[],
): void {
  const setting = statements.find(({ code }) => SESSION_SETTING.test(code))
  if (setting === undefined) return
  throw new HoldfastError('HF_MIGRATION_INVALID', {
    detail: `${fileNameOf(migration)} runs in several steps, which do not share a session, so '${setting.code.slice(0, 40)}' would not apply to all of them`,
    fix: 'Use SET LOCAL between BEGIN and COMMIT, qualify names with their schema, or change the setting with ALTER ROLE.',
  })
}
