/**
 * Holds a leader's calls to its declaration, so that its list of effects is complete and true.
 */
import { leaseLostError, type Term } from './election.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { EdgeOperation } from '../../calls/model/edge.ts'
import type { Leader } from './declarations/leader.ts'
import type { Call } from '../../calls/model/call.ts'

/**
 * Returns a `call` that sends only the operations that the leader lists, only with the token if the
 * declaration says so, and only while the lease is held.
 */
export function restrictCalls(call: Call, leader: Leader, term: Term): Call {
  const findProblem = (
    reference: EdgeOperation<unknown>,
    input: unknown,
  ): HoldfastError | undefined => {
    const name = `${reference.target}.${reference.operation.name}`
    const declared = leader.calls.find(({ operation }) => operation === reference)
    if (declared === undefined) {
      return new HoldfastError('HF_CALL_UNDECLARED', {
        detail: `leader '${leader.name}' calls '${name}', which it does not list`,
        fix: "Add the operation to the leader's `uses`.",
      })
    }
    const { tokenField } = declared
    const token = String(term.lease.token)
    if (tokenField !== undefined && String(Reflect.get(Object(input), tokenField)) !== token) {
      return new HoldfastError('HF_CALL_UNDECLARED', {
        detail: `leader '${leader.name}' calls '${name}' without its fencing token in '${tokenField}'`,
        fix: `Pass \`${tokenField}: String(lease.token)\` in the input.`,
      })
    }
    return term.isHeld() ? undefined : leaseLostError(leader.name, `'${name}' was not called`)
  }
  const outcome: Call['outcome'] = async (reference, input, options) => {
    const error = findProblem(reference, input)
    return error === undefined ? call.outcome(reference, input, options) : { kind: 'failed', error }
  }
  const restricted: (...args: Parameters<Call>) => Promise<unknown> = async (...args) => {
    const error = findProblem(args[0], args[1])
    if (error !== undefined) throw error
    return call(...args)
  }
  // `restricted` passes its arguments and its result through unchanged.
  return Object.assign(restricted, { outcome }) as Call
}
