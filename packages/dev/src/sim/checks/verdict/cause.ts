/**
 * Decides whether the error of a failed handler comes from its environment or from a bug.
 *
 * The decision depends on the error and its chain of causes, not on whether the run has faults.
 * Most runs have faults, and a TypeError is a bug regardless. The exception is an unexpected
 * response from an external service, which only certain faults can explain.
 */
import { catalog, type Code, type HoldfastError, isError, isHoldfastError } from 'holdfast/internal'
import { isInjected } from '../../database/sql-error.ts'
import type { FaultKind } from '../../kernel/faults/fault.ts'

/** The maximum length of a chain of causes, which could otherwise be circular. */
const CAUSES_MAX = 12

/** Besides the codes with status 400, these mean that the caller built a wrong request. */
const WRONG_REQUEST: ReadonlySet<Code> = new Set([
  'HF_CALL_UNDECLARED',
  'HF_IDEMPOTENCY_KEY_MISMATCH',
  'HF_BODY_TOO_LARGE',
])

const INTERRUPTED: ReadonlySet<Code> = new Set(['HF_JOB_INTERRUPTED', 'HF_ATTEMPT_TIMEOUT'])

/** The faults that can make a client receive a response that the service did not send. */
const ALTERS_RESPONSE: readonly FaultKind[] = ['response-corruption', 'dns-misroute']

/** The words with which a projection reports that crashes have parked it. */
export const PARKED_TEXT = 'parked for an hour, because'

/** What the decision needs to know about the run. */
export interface RunState {
  /** The names of the system's external services. */
  readonly external: readonly string[]
  /** The kinds of fault that have fired so far. */
  readonly fired: readonly string[]
}

/** Returns the error followed by its chain of causes. */
export function causeChain(error: unknown): readonly unknown[] {
  const chain = [error]
  let last = error
  while (isError(last) && last.cause !== undefined && chain.length < CAUSES_MAX) {
    last = last.cause
    chain.push(last)
  }
  return chain
}

/** True if the chain contains a failure of the database, the network or another service. */
export function isEnvironmental(chain: readonly unknown[], run: RunState): boolean {
  // An external service cannot report its own bugs. A response that violates its contract therefore
  // counts as a bug in the caller, unless a fault may have altered the response.
  if (chain.some((error) => isInvalidExternalResponse(error, run)))
    return ALTERS_RESPONSE.some((kind) => run.fired.includes(kind))
  // Without a fault, the handler has exceeded its timeout, ignored its signal or crashed by itself.
  if (
    chain.some(
      (error) => (isHoldfastError(error) && INTERRUPTED.has(error.code)) || isParked(error),
    )
  )
    return run.fired.some((kind) => kind !== 'clock-skew')
  return chain.some((error) => isHoldfastError(error) && !isBug(error, chain))
}

/** True for a projection that crashes have parked. */
export function isParked(error: unknown): boolean {
  return isHoldfastError(error) && error.detail.includes(PARKED_TEXT)
}

function isInvalidExternalResponse(error: unknown, { external }: RunState): boolean {
  if (!isHoldfastError(error, 'HF_RESPONSE_INVALID')) return false
  return external.some((name) => error.edge?.includes(`>${name}.`))
}

function isBug({ code, edge }: HoldfastError, chain: readonly unknown[]): boolean {
  const { status } = catalog[code]
  if (status === 400 || WRONG_REQUEST.has(code)) return true
  // A bug in another service is reported there, with that service's source line.
  if (edge !== undefined) return false
  // PostgreSQL uses the same SQLSTATE for a write on a standby (an injected fault) and for a write
  // in a query handler (a bug).
  if (code === 'HF_DB_READ_ONLY') return !chain.some(isInjected)
  return status === 500
}

/** True if the chain contains an error that the global `fetch` throws when the network fails. */
export function isFetchFailure(chain: readonly unknown[]): boolean {
  return chain.some(
    (error) =>
      isError(error) &&
      (error.message === 'fetch failed' || /^(?:Abort|Timeout)Error$/.test(error.name)),
  )
}

/**
 * True if the handler's code threw on purpose, as opposed to the runtime, an assertion or Holdfast.
 */
export function isDeliberate(error: unknown): boolean {
  const notDeliberate = /^(?:(?:Type|Reference|Range|Syntax|URI|Assertion|Holdfast)Error|Refused)$/
  return isError(error) && !notDeliberate.test(error.name)
}
