/**
 * Maps database errors to Holdfast error codes, based on the error's code and severity, and never on its message.
 *
 * `pg`, PGlite and the operating system all set `error.code` to either a five-character SQLSTATE or
 * an errno name such as ECONNREFUSED. These codes mean the same for every driver.
 *
 * Invariants:
 *   database-messages-omit-parameters: A message never contains a parameter value or a password.
 *     `core/telemetry/sql-errors.ts` decides whether PostgreSQL's message is included. The original error is in
 *     `cause`.
 *   one-code-per-database-error: Every error maps to exactly one code in the catalog.
 *
 * Source: PostgreSQL 18, appendix A (error codes).
 */
import type { Code } from '../base/errors/code.ts'
import { findHoldfastError, HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { redactServerMessage } from '../telemetry/sql-errors.ts'
import { ConnectionWaitError } from './connection-share.ts'
import { NO_QUORUM_SQLSTATE } from './quorum-sql.ts'
import { UNCHECKED_SERVER_SQLSTATE } from './tables/recovery.ts'
import { STALE_TOKEN_SQLSTATE } from './tables/leases.ts'
import { FOREIGN_ROW_SQLSTATE, WRONG_SHARD_SQLSTATE } from './tables/buckets.ts'
import { REMOTE_WRITE_SQLSTATE } from './remote-writes.ts'
import { UNFINISHED_SQLSTATE } from './distribution.ts'
import { KEYLESS_SQLSTATE, UNSEARCHABLE_SQLSTATE } from './tables/encryption.ts'

/** The fields that are read from a driver's error. */
interface DriverError {
  readonly code: string
  readonly message: string
  readonly severity: string | undefined
  readonly constraint: string | undefined
  readonly table: string | undefined
  readonly column: string | undefined
  /** The server function that reported the error. */
  readonly routine: string | undefined
}

type KnownError = readonly [code: Code, description: string, fix?: string]

const KNOWN_ERRORS: Readonly<Record<string, KnownError>> = {
  '57014': ['HF_DB_TIMEOUT', 'the server canceled the statement'],
  '25P03': ['HF_DB_TIMEOUT', 'the server terminated a transaction that was idle past its deadline'],
  '25P04': ['HF_DB_TIMEOUT', 'the server terminated the transaction at its timeout'],
  '55P03': [
    'HF_DB_LOCK_TIMEOUT',
    'another transaction held the lock for longer than `lockTimeoutMs`',
  ],
  '40001': ['HF_DB_CONFLICT', 'a concurrent transaction changed the same rows'],
  '40P01': ['HF_DB_CONFLICT', 'the transaction deadlocked with another transaction'],
  [UNCHECKED_SERVER_SQLSTATE]: ['HF_DB_CONFLICT', 'the server is new and has not been checked yet'],
  '25006': ['HF_DB_READ_ONLY', 'the transaction is read-only, or the server is a standby'],
  [STALE_TOKEN_SQLSTATE]: ['HF_LEASE_LOST', 'the database rejected a stale fencing token'],
  [UNFINISHED_SQLSTATE]: [
    'HF_DB_UNREACHABLE',
    'a Citus worker has not confirmed an earlier commit',
  ],
  [NO_QUORUM_SQLSTATE]: ['HF_DB_NO_QUORUM', "the server's synchronous_standby_names is empty"],
  [WRONG_SHARD_SQLSTATE]: ['HF_DB_WRONG_SHARD', 'this shard does not own the bucket'],
  [FOREIGN_ROW_SQLSTATE]: [
    'HF_DB_STATEMENT_FAILED',
    'a handler wrote a row of another shard key than the one that its `shardBy` has returned',
    'Restrict the statement to that key, and emit an event to write for another key. ' +
      'If `shardBy` has changed, restore it.',
  ],
  [REMOTE_WRITE_SQLSTATE]: [
    'HF_DB_STATEMENT_FAILED',
    'the transaction has written to a foreign table or a Citus table, which would commit separately',
    'Restart the process if Citus is new. Otherwise write to the other server from a job, with its own connection.',
  ],
  [KEYLESS_SQLSTATE]: [
    'HF_KEY_MISSING',
    'the database is encrypted, and refuses a process or a statement that has no key',
  ],
  [UNSEARCHABLE_SQLSTATE]: [
    'HF_DB_STATEMENT_FAILED',
    'the filter `input` cannot compare encrypted inputs',
    'Select the work by its ID, its key or its unique key.',
  ],
  '53100': ['HF_DB_FULL', 'the database disk is full'],
  ENOSPC: ['HF_DB_FULL', 'the database disk is full'],
  EDQUOT: ['HF_DB_FULL', 'the database disk quota is exceeded'],
  '28P01': ['HF_DB_UNREACHABLE', 'the server rejected the password'],
  '28000': ['HF_DB_UNREACHABLE', 'the server rejected the user'],
  '3D000': ['HF_DB_UNREACHABLE', 'the database does not exist'],
  '53300': ['HF_DB_UNREACHABLE', 'the server has too many connections'],
  '57P01': ['HF_DB_UNREACHABLE', 'an administrator terminated the connection'],
  '57P02': ['HF_DB_UNREACHABLE', 'the server crashed'],
  '57P03': ['HF_DB_UNREACHABLE', 'the server is starting up or shutting down'],
  '57P04': ['HF_DB_UNREACHABLE', 'the database was dropped'],
  '57P05': ['HF_DB_UNREACHABLE', 'the server closed the idle connection'],
  ECONNREFUSED: ['HF_DB_UNREACHABLE', 'the connection was refused'],
  ENOTFOUND: ['HF_DB_UNREACHABLE', 'the host name is unknown'],
  EAI_AGAIN: ['HF_DB_UNREACHABLE', 'the host name temporarily cannot be resolved'],
}

/** The upsert in `hf.accept_token` handles a concurrent insert in only one of its table's two unique indexes. */
const SAME_FIRST_TOKEN = [
  'HF_DB_CONFLICT',
  "a concurrent transaction stored the leader's first token",
] as const

/** Matches the codes after which a connection is unusable. */
const CONNECTION_LOST_CODES =
  /^(08...|57P0[1-5]|25P0[34]|ECONN.*|EPIPE|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|E.*UNREACH|ENETDOWN|ENOENT)$/

/** Converts a driver error to a `HoldfastError`. A `HoldfastError` is returned unchanged. */
export function databaseError(error: unknown, sanitizedSql = ''): HoldfastError {
  if (isHoldfastError(error)) return error
  const driver = parseDriverError(error)
  const [code, description, fix]: KnownError =
    driver.constraint === 'accepted_token_fence' ? SAME_FIRST_TOKEN : classifyDriverError(driver)
  const sqlState = driver.code === '' ? '' : ` (${driver.code})`
  // Responses hide the detail only for these codes.
  const place = sanitizedSql !== '' && code.startsWith('HF_DB_') ? `, in '${sanitizedSql}'` : ''
  return new HoldfastError(code, {
    detail: `${description}${sqlState}${place}`,
    ...(fix === undefined ? {} : { fix }),
    data: buildErrorData(driver),
    cause: error,
  })
}

const DATABASE_CODES = /^HF_(DB_|KEY_MISSING|LEASE_LOST|PROJECTION_NOT_READY)/

/**
 * Finds the database error in a thrown value's `cause` chain, because libraries such as Drizzle
 * wrap it in their own errors. Returns `undefined` if there is none. If the error was wrapped, the
 * result's `cause` is the thrown value. A statement can also fail because it read a half-built table.
 */
export function findDatabaseError(thrown: unknown): HoldfastError | undefined {
  const error = findHoldfastError(thrown)
  if (error === undefined) return undefined
  if (!DATABASE_CODES.test(error.code) && !(error instanceof ConnectionWaitError)) return undefined
  if (error === thrown) return error
  const { code, detail, fix, effect, data } = error
  return new HoldfastError(code, { detail, fix, effect, data, cause: thrown })
}

/** Returns true if the description of `databaseError` says what has caused the error. */
export function isKnownError(error: unknown): boolean {
  return isHoldfastError(error) || parseDriverError(error).code in KNOWN_ERRORS
}

/** Returns true if the error means that the connection is lost and cannot run more statements. */
export function isConnectionLost(error: unknown): boolean {
  const { code, severity, routine } = parseDriverError(error)
  if (severity === 'FATAL' || severity === 'PANIC') return true
  // A wrong number of parameters is reported as a protocol violation (08P01), but the connection
  // stays usable.
  return CONNECTION_LOST_CODES.test(code) && routine !== 'exec_bind_message'
}

/**
 * Returns true if the server reported the error on a live connection, so the statement's outcome is
 * known.
 */
export function isServerError(error: unknown): boolean {
  return /^[0-9A-Z]{5}$/.test(parseDriverError(error).code) && !isConnectionLost(error)
}

/**
 * Returns true if a statement failed because the server has not been checked (one-epoch-per-server in `restore.ts`).
 */
export function isUncheckedServer(thrown: unknown): boolean {
  return Object(findDatabaseError(thrown)?.data).sqlState === UNCHECKED_SERVER_SQLSTATE
}

/** Returns true if the server could not convert a value to its type, as for 'x' and `uuid`. */
export function isConversionError(thrown: unknown): boolean {
  return /^22(?:P02|00[3789]|015|021)$/.test(Object(findDatabaseError(thrown)?.data).sqlState)
}

/**
 * Returns true if a prepared statement is stale, because its table's columns have changed or the
 * server no longer knows its name. The statement was not executed and can be prepared again.
 */
export function isStalePreparedStatement(error: unknown): boolean {
  const { code, routine } = parseDriverError(error)
  // 0A000 (feature_not_supported) has other causes, so the routine must also match.
  return code === '26000' || (code === '0A000' && routine === 'RevalidateCachedQuery')
}

function classifyDriverError(driver: DriverError): KnownError {
  if (isStalePreparedStatement(driver))
    return ['HF_DB_CONFLICT', 'the prepared statement is no longer valid']
  const known = KNOWN_ERRORS[driver.code]
  if (known !== undefined) return known
  // Only the server sets `routine`, and these codes are then about a connection that it has made itself.
  if (/^0800[16]$/.test(driver.code) && driver.routine !== undefined)
    return ['HF_DB_UNREACHABLE', `the database could not reach a foreign server: ${driver.message}`]
  if (isConnectionLost(driver)) return describeLostConnection(driver)
  if (driver.code === '')
    return ['HF_DB_STATEMENT_FAILED', 'the driver could not send the statement; see the cause']
  return ['HF_DB_STATEMENT_FAILED', redactServerMessage(driver)]
}

function describeLostConnection({ severity, routine, message }: DriverError): KnownError {
  // Only a pooler reports a severity without a routine. Its message names the cause, and has no row values.
  if (severity === undefined || routine !== undefined)
    return ['HF_DB_UNREACHABLE', 'the connection was lost']
  const description = `the connection was lost: ${message}`
  if (!message.includes('statement pooling')) return ['HF_DB_UNREACHABLE', description]
  const fix = 'Holdfast needs transactions. Put the pooler into transaction mode or session mode.'
  return ['HF_DB_UNREACHABLE', description, fix]
}

function buildErrorData({ code, constraint, table, column }: DriverError): unknown {
  return {
    sqlState: /^[0-9A-Z]{5}$/.test(code) ? code : null,
    ...(constraint === undefined ? {} : { constraint }),
    ...(table === undefined ? {} : { table }),
    ...(column === undefined ? {} : { column }),
  }
}

function parseDriverError(error: unknown): DriverError {
  const field = (name: string): string | undefined => {
    const value: unknown = Reflect.get(Object(error), name)
    return typeof value === 'string' ? value : undefined
  }
  return {
    code: field('code') ?? '',
    message: field('message') ?? String(error),
    severity: field('severity'),
    constraint: field('constraint'),
    table: field('table'),
    column: field('column'),
    routine: field('routine'),
  }
}
