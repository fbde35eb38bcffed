/**
 * Recognizes failures that the input of a request caused, and that therefore say nothing about a
 * service's health.
 *
 * A service marks such a 5xx response with `holdfast-fault: input`. Its caller keeps the mark on
 * the error and marks its own response too, so the mark reaches every service in the call chain.
 */
import type { Code } from '../../core/base/errors/code.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { Refused } from '../../core/model/refused.ts'
import { header } from '../../core/http/headers.ts'

/** The value of the `holdfast-fault` header. */
export const INPUT_FAULT = 'input'

const MARK = Object.freeze({ fault: INPUT_FAULT })

/** SQLSTATE classes: data exception, integrity constraint violation, program limit exceeded. */
const SQL_STATE = /^(?:22|23|54)[\dA-Z]{3}$/

const CODES: ReadonlySet<Code> = new Set<Code>([
  'HF_INPUT_INVALID',
  'HF_REQUEST_MALFORMED',
  'HF_BODY_TOO_LARGE',
  'HF_IDEMPOTENCY_KEY_INVALID',
  'HF_IDEMPOTENCY_KEY_MISMATCH',
  'HF_IDEMPOTENCY_KEY_CANCELLED',
])

const UNEXPECTED_RESPONSES: ReadonlySet<Code> = new Set<Code>([
  'HF_RESPONSE_INVALID',
  'HF_CALL_CLIENT_ERROR',
  'HF_CALL_REDIRECTED',
])

/** The maximum number of causes to follow, because a chain of causes can be circular. */
const CAUSES_MAX = 12

/**
 * Returns true if the error or one of its causes is a rejection of the input, by a database or by a
 * callee.
 */
export function isInputFault(thrown: unknown): boolean {
  return hasCause(thrown, rejectsInput)
}

/**
 * Returns true if a service must send `holdfast-fault: input` when it reports this failure.
 *
 * Besides input faults, this covers an unexpected response from one of the service's dependencies.
 * The input may have caused that response, and the edge to the dependency has already counted it
 * where appropriate, so callers need not count it against this service too.
 */
export function shouldMarkAsInputFault(thrown: unknown): boolean {
  return hasCause(
    thrown,
    (error) =>
      rejectsInput(error) || (isHoldfastError(error) && UNEXPECTED_RESPONSES.has(error.code)),
  )
}

function hasCause(thrown: unknown, matches: (error: Error) => boolean): boolean {
  let error = thrown
  for (let depth = 0; depth < CAUSES_MAX && isError(error); depth += 1) {
    if (matches(error)) return true
    error = error.cause
  }
  return false
}

function rejectsInput(error: Error): boolean {
  if (isHoldfastError(error)) return CODES.has(error.code) || error.data === MARK
  if (error instanceof Refused) return true
  const code: unknown = Reflect.get(error, 'code')
  return typeof code === 'string' && SQL_STATE.test(code)
}

/**
 * Returns the `data` that marks an error as an input fault, if the response says that it is one.
 */
export function readInputFault(headers: Readonly<Record<string, string>>): object | undefined {
  return headers[header.fault] === INPUT_FAULT ? MARK : undefined
}
