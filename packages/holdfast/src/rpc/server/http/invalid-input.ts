/**
 * Builds the response for an invalid input on a declared route.
 *
 * Besides what the schema rejects, this covers text that is valid JSON but that PostgreSQL rejects,
 * such as a NUL. Any client could otherwise cause a 500 on almost any route. The input is searched
 * only after a failure, so other requests pay nothing, and a handler can still accept such text.
 */
import { type Effect, HoldfastError } from '../../../base/errors/index.ts'
import { describeIssues, type HttpApi } from '../../../model/index.ts'
import { isPlainObject, publicIssues, unstorable } from '../../../model/serialization/index.ts'
import { isInputFault } from '../../protocol/input-fault.ts'
import { isOperatorOnly, problemReply, type Reply } from '../../protocol/problem-details.ts'
import type { RequestContext } from '../types.ts'

/** Returns `undefined` if the failure is of another kind, or the caller is a service. */
export function invalidInputReply(
  { validationStatus: status }: HttpApi,
  { route, rawInput, trace }: RequestContext,
  failure: HoldfastError,
  effect: Effect,
): Reply | undefined {
  if (route.kind !== 'operation' || !route.isPublic) return undefined
  const error = failure.code === 'HF_INPUT_INVALID' ? failure : toUnstorableError(failure, rawInput)
  return error && problemReply(error, trace.traceId, { status, effect })
}

function toUnstorableError(failure: HoldfastError, input: unknown): HoldfastError | undefined {
  const isUnexplained = isOperatorOnly(failure.code) || failure.code === 'HF_CALL_FAILED'
  const path = isUnexplained && isInputFault(failure) ? findUnstorable(input) : undefined
  if (path === undefined) return undefined
  const issues = [{ path, message: 'must not contain a NUL or half of a surrogate pair' }]
  return new HoldfastError('HF_INPUT_INVALID', {
    detail: describeIssues(issues),
    data: publicIssues(issues),
  })
}

/** Returns the path of the first such text. The parser has bounded the size and depth of the input. */
function findUnstorable(value: unknown): readonly string[] | undefined {
  if (typeof value === 'string') return unstorable(value) === undefined ? undefined : []
  if (!Array.isArray(value) && !isPlainObject(value)) return undefined
  for (const [key, inner] of Object.entries(value)) {
    const path = findUnstorable(key) ?? findUnstorable(inner)
    if (path !== undefined) return [key, ...path]
  }
  return undefined
}
