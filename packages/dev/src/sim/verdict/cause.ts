/**
 * Decides whether the error of a failed handler comes from its environment or from a bug.
 *
 * The decision depends on the error and its chain of causes, not on whether the run has faults. Most
 * runs have some, and a TypeError is a bug in all of them.
 */
import { catalogue, type Code, type HoldfastError, isHoldfastError } from 'holdfast/internal'
import { isInjected } from '../database/sql-error.ts'

/** A chain of causes can be circular. */
const CAUSES_MAX = 12

/** Besides the codes with status 400, these mean that the caller built a wrong request. */
const WRONG_REQUEST: ReadonlySet<Code> = new Set([
  'HF_CALL_UNDECLARED',
  'HF_KEY_REUSED',
  'HF_BODY_TOO_LARGE',
])

/** The error, its cause, the cause of that, and so on. */
export function causeChain(error: unknown): readonly unknown[] {
  const chain = [error]
  let last = error
  while (last instanceof Error && last.cause !== undefined && chain.length < CAUSES_MAX) {
    last = last.cause
    chain.push(last)
  }
  return chain
}

/** True if the chain contains a failure of the database, the network or another service. */
export function isEnvironmental(chain: readonly unknown[]): boolean {
  return chain.some((error) => isHoldfastError(error) && !isBug(error, chain))
}

function isBug({ code, edge }: HoldfastError, chain: readonly unknown[]): boolean {
  const { status } = catalogue[code]
  if (status === 400 || WRONG_REQUEST.has(code)) return true
  // A bug in another service is reported there, with that service's source line.
  if (edge !== undefined) return false
  // PostgreSQL uses one SQLSTATE for a write on a standby and for a write in a query.
  if (code === 'HF_DB_READ_ONLY') return !chain.some(isInjected)
  return status === 500
}

/** True if the chain contains an error that the global `fetch` throws when the network fails. */
export function isFetchFailure(chain: readonly unknown[]): boolean {
  return chain.some(
    (error) =>
      error instanceof Error &&
      (error.message === 'fetch failed' || /^(?:Abort|Timeout)Error$/.test(error.name)),
  )
}

/** True if the handler's code threw on purpose, as opposed to the runtime, an assertion or Holdfast. */
export function isDeliberate(error: unknown): boolean {
  const notDeliberate = /^(?:(?:Type|Reference|Range|Syntax|URI|Assertion|Holdfast)Error|Refused)$/
  return error instanceof Error && !notDeliberate.test(error.name)
}
