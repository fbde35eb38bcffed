/**
 * Gives an executor the `query` method of node-postgres, for libraries that are written against that driver.
 */
import { isError } from '../base/errors/is-error.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import type { PgQuery, PgResult } from '../model/dependency.ts'
import type { RowMode, Rows } from '../model/executor.ts'
import { sanitizeSql } from './statement-span.ts'

/** Runs one statement. */
export type RunStatement = (
  text: string,
  params: readonly unknown[],
  rowMode: RowMode,
) => Promise<Rows<unknown>>

interface QueryConfig {
  readonly text: string
  readonly values: readonly unknown[]
  readonly rowMode: RowMode
  readonly types: unknown
}

/** A caller that passes `types` parses timestamps itself, as Drizzle does. */
export function toPgQuery(run: RunStatement): PgQuery {
  const query = async (
    given: string | Partial<QueryConfig>,
    params?: readonly unknown[],
  ): Promise<PgResult<unknown>> => {
    const config: Partial<QueryConfig> = typeof given === 'string' ? { text: given } : given
    const { text, values = [], types, rowMode = types ? 'unparsed-object' : 'object' } = config
    if (text === undefined || 'submit' in config) throw new TypeError('cursors are not supported')
    try {
      const { rows, rowCount } = await run(text, params ?? values, rowMode)
      return { rows, rowCount, command: commandOf(text) }
    } catch (error) {
      throw toDriverError(error)
    }
  }
  // The caller wrote the statement and specifies its row type.
  return query as PgQuery
}

/** Kysely reports the number of affected rows only for the commands that write. */
function commandOf(written: string): PgResult<never>['command'] {
  let text =
    /^\s*(?:select|insert|update|delete)\b/i.exec(written)?.[0] ?? sanitizeSql(written, Infinity)
  // The statements of a WITH clause are in parentheses.
  for (let before = ''; text !== before;)
    [before, text] = [text, text.replaceAll(/\([^()]*\)|"[^"]*"/g, ' ')]
  const word = /\b(?:select|insert|update|delete|merge)\b/i.exec(text)?.[0].toUpperCase()
  return (
    (['INSERT', 'UPDATE', 'DELETE', 'MERGE'] as const).find((each) => each === word) ?? 'SELECT'
  )
}

/** Callers read the SQLSTATE in `code`. Holdfast finds its own error in `cause`, if that reaches it. */
function toDriverError(error: unknown): unknown {
  const driver = isHoldfastError(error) ? error.cause : undefined
  if (!isError(driver) || isHoldfastError(driver)) return error
  const copy = Object.assign(new Error(driver.message), driver, { cause: error })
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(driver))
}
