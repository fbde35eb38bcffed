/**
 * Builds the response for an invalid input on a declared route.
 *
 * Besides what the schema rejects, this covers text that is valid JSON but that PostgreSQL rejects,
 * such as a NUL, or a cursor whose key is out of range for its column. Any client could otherwise
 * cause a 500 on almost any route. The input is searched only after a failure, so other requests pay
 * nothing, and a handler can still accept such text. The failure is logged either way.
 */
import type { Effect } from '../../../core/base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isConversionError } from '../../../core/db/sqlstate.ts'
import { decodeCursor } from '../../model/pagination.ts'
import { describeIssues } from '../../../core/model/schema.ts'
import type { HttpApi } from '../../model/http-api.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { publicIssues } from '../../../core/model/serialization/validate.ts'
import { unstorable } from '../../../core/model/serialization/encoder.ts'
import { isInputFault } from '../../../calls/protocol/input-fault.ts'
import { isOperatorOnly, problemReply, type Reply } from '../../../core/http/problem-details.ts'
import type { RequestContext } from '../types.ts'

/** Returns `undefined` if the failure is of another kind, or the caller is a service. */
export function invalidInputReply(
  { validationStatus: status }: HttpApi,
  { route, rawInput, trace }: RequestContext,
  failure: HoldfastError,
  effect: Effect,
): Reply | undefined {
  if (route.kind !== 'operation' || !route.isPublic) return undefined
  const error = failure.code === 'HF_INPUT_INVALID' ? failure : toInputError(failure, rawInput)
  return error && problemReply(error, trace.traceId, { status, effect })
}

function toInputError(failure: HoldfastError, input: unknown): HoldfastError | undefined {
  const isUnexplained = isOperatorOnly(failure.code) || failure.code === 'HF_CALL_FAILED'
  const issue = isUnexplained && isInputFault(failure) ? findIssue(failure, input) : undefined
  if (issue === undefined) return undefined
  return new HoldfastError('HF_INPUT_INVALID', {
    detail: describeIssues([issue]),
    data: publicIssues([issue]),
  })
}

function findIssue(failure: HoldfastError, input: unknown) {
  const path = findText(input, (text) => unstorable(text) !== undefined)
  if (path !== undefined)
    return { path, message: 'must not contain a NUL or half of a surrogate pair' }
  // A callee does not say why its database has rejected a value.
  if (!isConversionError(failure) && !isHoldfastError(failure.cause)) return undefined
  const cursor = findText(input, (text) => decodeCursor(text) !== null)
  return cursor && { path: cursor, message: 'is not a cursor of this list' }
}

/** Returns the path of the first text that matches. The parser has bounded the size and depth of the input. */
function findText(
  value: unknown,
  matches: (text: string) => boolean,
): readonly string[] | undefined {
  if (typeof value === 'string') return matches(value) ? [] : undefined
  if (!Array.isArray(value) && !isPlainObject(value)) return undefined
  for (const [key, inner] of Object.entries(value)) {
    const path = findText(key, matches) ?? findText(inner, matches)
    if (path !== undefined) return [key, ...path]
  }
  return undefined
}
