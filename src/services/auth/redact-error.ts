/**
 * Removes everything that could be a credential from an error that an authenticator threw.
 *
 * Libraries and PostgreSQL quote their input in messages, whole or in part, so searching a message
 * for the credential is not enough. Only the error's class, code and stack frames are kept.
 */
import { findDatabaseError } from '../../core/db/sqlstate.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'

const WITHHELD = 'Its message is withheld because it may contain a credential'

/** Returns the error to report in place of `error`. Its effect is none. */
export function redactError(error: unknown): HoldfastError {
  const databaseError = findDatabaseError(error)
  if (databaseError !== undefined) {
    const sqlState: unknown = Reflect.get(Object(databaseError.data), 'sqlState')
    const state = typeof sqlState === 'string' ? ` with SQLSTATE ${sqlState}` : ''
    return new HoldfastError(databaseError.code, {
      detail: `a statement of the authenticator failed${state}. ${WITHHELD}`,
      effect: 'none',
    })
  }
  const cause = new Error(WITHHELD)
  if (isError(error)) {
    const { stack = '', message } = error
    const frames = stack
      .replace(message, '')
      .split('\n')
      .filter((line) => line.startsWith('    at '))
    cause.name = /^\w{1,64}$/.test(error.name) ? error.name : 'Error'
    cause.stack = [`${cause.name}: ${WITHHELD}`, ...frames].join('\n')
  }
  return new HoldfastError('HF_HANDLER_FAILED', { detail: 'the authenticator threw', cause })
}
