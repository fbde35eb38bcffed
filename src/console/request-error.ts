/**
 * The failure of a request to the console, with its HTTP status.
 */
import { isHoldfastError } from '../core/base/errors/error.ts'

/** Its message is shown to the user. */
export class RequestError extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** Returns the message of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Describes an unexpected error. Its text can quote a stored value, so it counts as a payload. */
export function describeFailure(error: unknown, canReadPayloads: boolean): string {
  if (canReadPayloads)
    return isHoldfastError(error)
      ? `${error.code}: ${error.detail}. ${error.fix}`
      : messageOf(error)
  const code = isHoldfastError(error) ? error.code : 'an unexpected error'
  return `The request failed with ${code}. A user who may read payloads can see the details.`
}
