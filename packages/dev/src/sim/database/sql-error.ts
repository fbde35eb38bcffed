/**
 * The errors that the `sql-error` fault injects.
 *
 * A healthy PostgreSQL server can return these errors at any time. PGlite never does, because it
 * has no concurrent writers, no disk to fill and no primary to lose. The error is raised inside
 * PostgreSQL in place of the statement, so the transaction really aborts.
 *
 * Invariants:
 *   injected-errors-fit-the-statement: A read gets only errors that reads can get. Transaction control statements get
 *     none.
 */
import { isError } from 'holdfast/internal'

/** An error that can be raised in place of a statement. */
export interface InjectedError {
  readonly code: string
  readonly message: string
  /** True if read-only statements can get this error too. */
  readonly affectsReads: boolean
}

/** The error for two transactions that wait for each other. */
export const DEADLOCK: InjectedError = {
  code: '40P01',
  message: 'deadlock detected',
  affectsReads: false,
}

/** The error for a transaction that conflicts with a concurrent update at its isolation level. */
export const SERIALIZATION_FAILURE: InjectedError = {
  code: '40001',
  message: 'could not serialize access due to concurrent update',
  affectsReads: false,
}

/** The error for a statement that its client has canceled. */
export const CANCELED: InjectedError = {
  code: '57014',
  message: 'canceling statement due to user request',
  affectsReads: true,
}

/** The error for a statement that has waited for a lock for `lock_timeout`. */
export const LOCK_TIMEOUT: InjectedError = {
  code: '55P03',
  message: 'canceling statement due to lock timeout',
  affectsReads: false,
}

/** The error for a statement that has taken longer than `statement_timeout`. */
export const STATEMENT_TIMEOUT: InjectedError = {
  code: '57014',
  message: 'canceling statement due to statement timeout',
  affectsReads: true,
}

const INJECTED_ERRORS: readonly InjectedError[] = [
  DEADLOCK,
  LOCK_TIMEOUT,
  { code: '25006', message: 'cannot write in a read-only transaction', affectsReads: false },
  { code: '53100', message: 'could not extend file: No space left on device', affectsReads: false },
  STATEMENT_TIMEOUT,
  {
    code: '40001',
    message: 'canceling statement due to conflict with recovery',
    affectsReads: true,
  },
]

const CONTROL = /^\s*(?:begin|start|set|savepoint|release|commit|end|rollback|abort)\b/i
const WRITES =
  /\b(?:insert|update|delete|merge|truncate|create|alter|drop|lock|enqueue(?:_jobs)?)\b/i

/** Returns the errors that can be raised in place of this statement. */
export function listInjectableErrors(text: string): readonly InjectedError[] {
  if (CONTROL.test(text)) return []
  return WRITES.test(text)
    ? INJECTED_ERRORS
    : INJECTED_ERRORS.filter(({ affectsReads }) => affectsReads)
}

/**
 * Returns true if the simulator raised this error. PostgreSQL's own 25006 has a different message.
 */
export function isInjected(error: unknown): boolean {
  return isError(error) && INJECTED_ERRORS.some(({ message }) => message === error.message)
}

/** Builds a statement that raises the error. */
export function buildRaiseSql({ code, message }: Pick<InjectedError, 'code' | 'message'>): string {
  const format = message.replaceAll(/['%]/g, '$&$&').replaceAll('$$', '$ $')
  return `do $$ begin raise exception '${format}' using errcode = '${code}'; end $$`
}

/** Returns true for a statement from `buildRaiseSql`. */
export function isRaised({ text }: { readonly text: string }): boolean {
  return text.startsWith('do $$ begin raise exception ')
}
