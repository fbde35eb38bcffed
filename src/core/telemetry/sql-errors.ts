/**
 * Decides what a log line or a stored error may say about a SQL error, whichever client has thrown it.
 *
 * Some of PostgreSQL's messages quote a row value, and SQL libraries add the statement and its parameters.
 *
 * Invariants:
 *   only-safe-sql-messages-show: PostgreSQL's message is shown only for the SQLSTATEs whose messages name schema
 *     objects or the state of the server. Its DETAIL, which quotes keys and whole rows, is never shown.
 *   statements-and-parameters-are-hidden: The statement and the parameters that a library has added are never shown.
 *
 * Source: PostgreSQL 18, appendix A (error codes).
 */
import { isError } from '../base/errors/is-error.ts'

/** What PostgreSQL has reported, as far as the client has kept it. */
interface ServerError {
  /** The SQLSTATE. */
  readonly code: string | undefined
  readonly message: string | undefined
  readonly table?: string | undefined
  readonly column?: string | undefined
  readonly constraint?: string | undefined
  /** The server function that reported the error. */
  readonly routine?: string | undefined
}

const WITHHELD = '[withheld, because it can contain row values]'

const SQLSTATE = /^[0-9A-Z]{5}$/

/**
 * See `only-safe-sql-messages-show`. Of the data exceptions (class 22), only "value too long" and "division by zero"
 * are listed.
 */
const SHOWN_SQLSTATES = /^(?:08|0A|21|22001|22012|23|25|26|28|2B|3D|3F|40|42|53|54|55|57)/

/** A syntax error can quote a string constant of the statement, or a parameter such as the text of a `tsquery`. */
const QUOTED_VALUE = /: "|near "(?:\w?'|\$\w*\$)/

/** The meanings of the SQLSTATEs whose messages are most often withheld. */
const CONDITIONS: Readonly<Record<string, string>> = {
  '22003': 'number out of range',
  '22007': 'invalid date or time',
  '22008': 'date or time out of range',
  '22021': 'invalid character',
  '22P02': 'invalid input for a type',
  '23502': 'not-null violation',
  '23505': 'unique violation',
  '42601': 'syntax error',
  P0001: 'raised by a function or a trigger',
}

/**
 * Returns PostgreSQL's message if it may be shown (only-safe-sql-messages-show), and otherwise what else is known about
 * the error.
 */
export function redactServerMessage(error: ServerError): string {
  if (error.message !== undefined && !mayQuoteValue(error)) return withoutStatement(error.message)
  const objects = (['table', 'column', 'constraint'] as const).map(
    (kind) => error[kind] && `${kind} "${error[kind]}"`,
  )
  const facts = [CONDITIONS[error.code ?? ''], ...objects].filter(Boolean)
  return `${WITHHELD} ${facts.join(', ')}`.trimEnd()
}

function mayQuoteValue({ code = '', message = '', routine }: ServerError): boolean {
  // RAISE can combine any SQLSTATE with any message. With feature_not_supported, the message is about a feature.
  if (routine === 'exec_stmt_raise') return code !== '0A000'
  return code === '42601' ? QUOTED_VALUE.test(message) : !SHOWN_SQLSTATES.test(code)
}

/**
 * Knex changes the message of the driver's own error to "statement - message" (statements-and-parameters-are-hidden).
 */
function withoutStatement(message: string): string {
  const parts = message.split(' - ')
  // PostgreSQL writes the same separator in "operator does not exist: text - integer".
  const isSubtraction = /^operator [a-z ]+:[^']*$/.test(parts.at(-2) ?? '')
  return parts.slice(isSubtraction ? -2 : -1).join(' - ')
}

/** Returns the text to show for the error of a SQL client, or `undefined` for any other value. */
export function describeSqlError(value: unknown): string | undefined {
  if (isError(value) && textAt(value, 'name')?.startsWith('PrismaClient') === true)
    return describePrismaError(value)
  // Sequelize keeps the driver's error in `original`. TypeORM copies its fields, and Kysely throws it unchanged.
  const error = readDriverError(isError(value) && 'original' in value ? value.original : value)
  return error && describeServerError(error)
}

function describeServerError(error: ServerError): string {
  return `${redactServerMessage(error)}${error.code === undefined ? '' : ` (${error.code})`}`
}

/** Reads an error of `pg`, postgres.js or PGlite, or the plain object into which a Prisma adapter copies one. */
function readDriverError(value: unknown): ServerError | undefined {
  const marker = textAt(value, 'severity', 'routine', 'originalCode')
  if (marker === undefined) return undefined
  const code = textAt(value, 'originalCode', 'code')?.match(SQLSTATE)?.[0]
  // An application's own errors and log fields can have a severity too.
  if (code === undefined && !(isError(value) && /^(?:ERROR|FATAL)$/.test(marker))) return undefined
  return {
    code,
    message: textAt(value, 'originalMessage', 'message'),
    table: textAt(value, 'table', 'table_name'),
    column: textAt(value, 'column', 'column_name'),
    constraint: textAt(value, 'constraint', 'constraint_name'),
    routine: textAt(value, 'routine'),
  }
}

/** The codes for which Prisma's own explanation quotes a value, or a message of the server. */
const PRISMA_CODES_WITH_VALUES = /^P20(?:0[4-9]|10|16|19|20|23|27|33|39)$/

function describePrismaError(error: Error): string {
  const meta: unknown = Reflect.get(error, 'meta')
  const fromServer =
    readDriverError(Object(meta).driverAdapterError?.cause) ??
    readPrismaEngineError(error.message, meta)
  if (fromServer !== undefined) return describeServerError(fromServer)
  const code = textAt(error, 'code') ?? ''
  if (PRISMA_CODES_WITH_VALUES.test(code)) return `${WITHHELD} (${code})`
  if (error.name === 'PrismaClientInitializationError') return error.message
  // The call and its arguments come first, and the last line is the explanation (statements-and-parameters-are-hidden).
  return error.message.trim().split('\n').at(-1) ?? ''
}

/** Reads what the Rust engine of Prisma 5 and 6 keeps of the server's error. */
function readPrismaEngineError(text: string, meta: unknown): ServerError | undefined {
  // An error of a model's method is available only as the engine's debug output.
  const printed = /PostgresError \{ code: "(\w{5})", message: "((?:\\.|[^"\\])*)"/.exec(text)
  if (printed !== null) return { code: printed[1], message: printed[2]?.replaceAll('\\"', '"') }
  const code = textAt(meta, 'code') ?? ''
  if (!SQLSTATE.test(code)) return undefined
  // A raw query has the DETAIL on a later line. For some violations, the DETAIL replaces the message.
  const [line = ''] = (textAt(meta, 'message') ?? '').split('\n')
  const isDetail = code.startsWith('23') && !line.startsWith('ERROR: ')
  return { code, message: isDetail ? undefined : line.replace(/^ERROR: /, '') }
}

/** Returns the first of the named properties that is a string. */
function textAt(value: unknown, ...names: readonly string[]): string | undefined {
  return names
    .map((name): unknown => Reflect.get(Object(value), name))
    .find((each) => typeof each === 'string')
}
