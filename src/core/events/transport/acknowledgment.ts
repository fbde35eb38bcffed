/**
 * Reads a consumer's response to a delivery, which has the same form in process and over HTTP.
 */
import type { Message } from '../envelope/message.ts'
import type { WireResponse } from '../../base/world/network.ts'
import { readProblem } from '../../http/problem-details.ts'
import { PartialDeliveryError, readResults } from '../envelope/results.ts'
import { classifyResponse } from '../../http/retry-hints.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { ErrorClass } from '../../http/status.ts'
import type { Code } from '../../base/errors/code.ts'

/** @throws HoldfastError if the response from `target` is not an acknowledgment, which is any 2xx status. */
export function assertAcknowledged(
  { edge }: Pick<Message, 'edge'>,
  target: string,
  response: WireResponse,
): void {
  const { status, headers } = response
  if (status >= 200 && status <= 299) return
  const problem = readProblem(response)
  const results = problem && readResults(edge, response)
  const { kind, retryAfterMs } = classifyResponse(status, headers)
  const code = problem?.code ?? fallbackErrorCode(status, kind)
  const options = {
    edge,
    detail: problem?.detail ?? `${target} responded with status ${status} and no problem details`,
    effect: problem?.effect ?? 'unknown',
    ...(problem?.fix === undefined ? {} : { fix: problem.fix }),
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  }
  if (results === undefined) throw new HoldfastError(code, options)
  throw Object.assign(new PartialDeliveryError(code, options), { results })
}

/** A status of 502 or above may come from a gateway that received no response from the consumer. */
export const GATEWAY_STATUS_MIN = 502

/**
 * Returns the error code for a response that has none. `errorClass` is how a call would classify
 * the response.
 */
function fallbackErrorCode(status: number, errorClass: ErrorClass): Code {
  // A service mesh or a proxy denies the producer, which is not the fault of this event.
  if (status === 403) return 'HF_CALLER_DENIED'
  if (errorClass === 'busy' || errorClass === 'throttled' || errorClass === 'unavailable')
    return 'HF_CALL_REJECTED'
  // That is no proof of a crash, because the consumer may pass on the status of its own dependency.
  return status >= GATEWAY_STATUS_MIN ? 'HF_CALL_FAILED' : 'HF_EVENT_UNDELIVERED'
}
