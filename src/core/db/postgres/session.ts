/**
 * Finds out what a new connection leads to, and which settings its transactions need (ADR 0051).
 *
 * A pooler gives its client a process ID of its own making, so a connection is direct only if that
 * ID is the server's. Every pooler is treated as if it were in transaction mode, which is also
 * correct in session mode.
 *
 * Invariants:
 *   no-state-behind-a-pooler: Behind a pooler, Holdfast keeps no state on the server between transactions: no setting,
 *     LISTEN or lock, and no prepared statement that the pooler does not track.
 *   direct-connections-add-only-timeout: On a direct connection with the server's usual defaults, only
 *     `transaction_timeout` is added to a statement (`abandoned-transactions.ts`).
 */
import { escapeLiteral, type FieldDef } from 'pg'
import { isRollbackToSavepoint } from '../transaction.ts'
import { SERVICE_SCHEMA_SQL, URL_SCHEMA_SETTING } from '../framework-schema.ts'
import type { Statement } from '../connection.ts'
import { assert } from '../../base/errors/assert.ts'
import { transactionTimeoutsMs } from './abandoned-transactions.ts'

/** What is known about an open connection. */
export interface Session {
  readonly isPooled: boolean
  /** Citus is loaded when the server starts, whether or not a database has the extension. */
  readonly hasLoadedCitus: boolean
  /** The schema of Holdfast's tables. */
  readonly schema: string
  /** The statements that every transaction begins with. If set, no statement runs outside one. */
  readonly settings: readonly string[] | undefined
  /** The session's own `transaction_timeout`. It is null before PostgreSQL 17. */
  readonly transactionTimeoutMs: number | null
}

/** Settings by name, in the order in which they are applied. */
export type Settings = readonly (readonly [name: string, value: string])[]

/** The result of `INSPECT_SESSION`. */
export interface SessionRow {
  readonly pid: number
  readonly schema: string
  readonly encoding: string
  readonly hasUsualDefaults: boolean
  readonly hasLoadedCitus: boolean
  readonly transactionTimeoutMs: number | null
}

/** Selects a `SessionRow`. */
export const INSPECT_SESSION: string = `
  select pg_backend_pid() as pid, ${SERVICE_SCHEMA_SQL} as schema, getdatabaseencoding() as encoding,
    (extract(epoch from current_setting('transaction_timeout', true)::interval) * 1000)::int as "transactionTimeoutMs",
    current_setting('citus.version', true) is not null as "hasLoadedCitus",
    current_setting('DateStyle') like 'ISO%' and current_setting('extra_float_digits')::int > 0
      and current_setting('default_transaction_isolation') = 'read committed' as "hasUsualDefaults"`

/** Other output formats lose digits, or are unknown to `pg`. */
const OUTPUT_SETTINGS: Settings = [
  ['DateStyle', 'ISO'],
  ['extra_float_digits', '1'],
]

/** Returns the statements that apply settings until the transaction ends. */
export function toLocalSettings(settings: Settings): readonly string[] {
  // Unlike `set_config`, SET takes no snapshot. It would quote a schema in upper case.
  const toStatement = ([name, value]: Settings[number]): string =>
    (name === 'search_path' ? /^[a-z\d_]+(?:,[a-z\d_]+)*$/ : /^\w+$/).test(value) &&
    (/^\w+$/.test(name) || name === URL_SCHEMA_SETTING)
      ? `set local ${name} = '${value.replaceAll(',', "', '")}'`
      : `select set_config(${escapeLiteral(name)}, ${escapeLiteral(value)}, true)`
  return settings.map(toStatement)
}

/**
 * Describes a session. `requested` are the settings of the URL, which a pooler rejects or silently
 * drops at startup.
 */
export function describeSession(
  row: SessionRow | undefined,
  isPooled: boolean,
  requested: Settings,
): Session {
  assert(row !== undefined, 'a select without a table must return one row')
  const settings = [...requested, ...(row.hasUsualDefaults ? [] : OUTPUT_SETTINGS)]
  return {
    isPooled,
    hasLoadedCitus: row.hasLoadedCitus,
    schema: row.schema,
    transactionTimeoutMs: row.transactionTimeoutMs,
    settings: settings.length === 0 ? undefined : toLocalSettings(settings),
  }
}

/** What a connection knows about a statement on the server. */
export interface ServerStatement {
  /** Empty for the unnamed statement, which is parsed for each execution. */
  readonly name: string
  isParsed: boolean
  /** True if a pooler may parse it again on another server connection, where its columns can differ. */
  readonly isPooled?: boolean
  /** True if it is closed in the round trip that executes it. */
  readonly isSingleUse?: boolean
  /** The result's columns. The server rejects a prepared statement whose columns have changed. */
  fields: readonly FieldDef[]
  /** Each row starts as a copy of this, so that even a column named `__proto__` cannot change a prototype. */
  emptyRow: Readonly<Record<string, unknown>>
  /**
   * A statement that is described before each execution, and never run (parameter-types-stay-current in
   * `prepared-statements.ts`).
   */
  readonly guard: { readonly name: string; readonly text: string } | undefined
}

/** A statement as it is sent. */
export interface Command extends Statement {
  /** True if the adapter has added it, so that the caller does not expect its result. */
  readonly isHidden?: boolean
  /** Replaces the statement that the connection would choose. */
  readonly statement?: ServerStatement
  /** Receives the rows of a hidden command that has succeeded. */
  readonly onRows?: ((rows: readonly unknown[]) => void) | undefined
}

const BEGIN = toCommand('begin isolation level read committed')
const COMMIT = toCommand('commit')
const TIMEOUT = /^set local (?:statement|lock|idle_in_transaction_session)_timeout /

/**
 * The server's timeout applies to each statement, and it runs all that it has received, even if the
 * client has gone. So a long round trip checks the deadline after this many of the application's statements.
 */
const UNCHECKED_MAX = 4

// A transaction's idle timeout is the time from its start to its deadline, plus a margin.
const CHECK_DEADLINE = toCommand(`do $$ begin
  if clock_timestamp() - now() > nullif(current_setting('idle_in_transaction_session_timeout'), '0')::interval then
    raise query_canceled using message = 'the deadline of the transaction has passed';
  end if; end $$`)

/** SET LOCAL would cause a warning without BEGIN. */
const SET_TRANSACTION_TIMEOUT: Command = {
  text: `select set_config('transaction_timeout', $1, true)`,
  isPlannedOnce: true,
  isHidden: true,
}

/** Matches queries and writes. Other statements, such as VACUUM, may refuse to share a transaction. */
const READS_OR_WRITES =
  /^(?:[\s(]|--.*\n|\/\*[^*]*\*\/)*(?:select|insert|update|delete|merge|with)\b/i

/**
 * Returns what to send for the statements of a round trip. If that begins a transaction, the session's settings and
 * a `transaction_timeout` apply to it. Statements outside a transaction are atomic because they share one Sync
 * message. They get BEGIN and COMMIT only if they need settings or include a script.
 */
export function toCommands(
  statements: readonly Statement[],
  isInTransaction: boolean,
  session: Session | undefined,
): readonly Command[] {
  const commands = withDeadlineChecks(statements)
  const [first] = statements
  if (isInTransaction || first === undefined) return commands
  const { settings = [], transactionTimeoutMs = null } = session ?? {}
  const limitsMs = transactionTimeoutsMs(statements, transactionTimeoutMs)
  const limits = limitsMs.map((ms) => `set local transaction_timeout = ${ms}`)
  if (first.isBegin === true) {
    // Each transaction passes here, and `concat` needs no iterators.
    const own = first.text.split('; ')
    // The transaction's own timeouts replace those of the settings.
    const kept = own.length === 1 ? settings : settings.filter((each) => !TIMEOUT.test(each))
    const texts = own.slice(0, 1).concat(kept, limits, own.slice(1))
    return texts.map((text, at) => toCommand(text, at < texts.length - 1)).concat(commands.slice(1))
  }
  const needsTransaction =
    statements.length === 1
      ? settings.length > 0 && first.isStandalone !== true
      : settings.length > 0 || statements.some(({ params }) => params === undefined)
  if (needsTransaction)
    return [BEGIN, ...[...settings, ...limits].map((text) => toCommand(text)), ...commands, COMMIT]
  // Even a single statement keeps its locks until the Sync message arrives. A script needs no such message.
  const mustRunAlone =
    statements.length === 1 && (first.params === undefined || !READS_OR_WRITES.test(first.text))
  if (mustRunAlone) return commands
  return [...limitsMs.map((ms) => ({ ...SET_TRANSACTION_TIMEOUT, params: [ms] })), ...commands]
}

function withDeadlineChecks(commands: readonly Command[]): readonly Command[] {
  if (commands.length <= UNCHECKED_MAX) return commands
  let count = 0
  return commands.flatMap((command) => {
    const { isApplication = false, text } = command
    // Only a rollback to a savepoint can run in an aborted transaction.
    if (!isApplication || isRollbackToSavepoint(text) || (count += 1) <= UNCHECKED_MAX)
      return command
    count = 1
    return [CHECK_DEADLINE, command]
  })
}

function toCommand(text: string, isHidden = true): Command {
  return { text, params: [], isPlannedOnce: !text.startsWith('se'), isHidden }
}
