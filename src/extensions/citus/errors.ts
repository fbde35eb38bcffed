/**
 * Gives the errors of Citus the SQLSTATE and the fields that one PostgreSQL server would report.
 *
 * Citus uses internal_error for lost connections and for SQL that it does not support, and forwards only
 * the text of a worker's error. This is therefore the one place that reads the message of an error.
 */
import { isError } from '../../core/base/errors/is-error.ts'

/** The routine that forwards a worker's error. */
const FORWARDED = 'ReportResultError'

/** The routines that find a broken connection during a commit. */
const LOST_IN_COMMIT = /^(?:CheckRemoteTransactionsHealth|FinishRemoteTransactionPrepare)$/

/** What libpq says about a broken connection. */
const LOST_CONNECTION = /^$|^SSL |^could not (?:send|receive) data|\bconnection\b/

/** Changes a driver's error in place, and returns it. */
export function normalizeError(error: unknown): unknown {
  if (!isError(error)) return error
  const { code = '', routine = '', where = '' } = Object(error)
  if (routine === FORWARDED && code.startsWith('23'))
    return Object.assign(error, findNames(error.message))
  if (code !== 'XX000') return error
  if (routine === FORWARDED ? LOST_CONNECTION.test(error.message) : LOST_IN_COMMIT.test(routine)) {
    const [, worker = 'a Citus worker'] = /while executing command on (\S+)$/.exec(where) ?? []
    // As connection_failure, it counts as an outage and is retried.
    return Object.assign(error, { code: '08006', message: `the connection to ${worker} was lost` })
  }
  // As feature_not_supported, its message is logged. It names tables and no values.
  const isUnsupported = routine !== FORWARDED && error.message.startsWith('cannot ')
  return isUnsupported ? Object.assign(error, { code: '0A000' }) : error
}

/** Reads the names in the message of a violated constraint, without the ID of the shard. */
function findNames(message: string): Record<string, string | undefined> {
  const find = (kind: string): string | undefined =>
    // The last table of a foreign key's message is the one that has the constraint.
    new RegExp(`.*(?:${kind}) "(.+?)(?:_\\d{6,})?"`).exec(message)?.[1]
  return { constraint: find('constraint'), table: find('table|relation'), column: find('column') }
}
