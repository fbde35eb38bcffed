/**
 * A request as its callee has it: a copy, whose signal is made only for who asks for it.
 */
import {
  HoldfastError,
  type IncomingRequest,
  type OutgoingRequest,
  TimedSignal,
} from 'holdfast/internal'

const CALLER_LEFT = { reason: (): Error => new Error('the caller went away') }

/** Headers as whoever receives them has them: a copy, with names in lower case. */
export function lowerCased(headers: IncomingRequest['headers']): Record<string, string> {
  const copy: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) copy[name.toLowerCase()] = value
  return copy
}

/** One request that has arrived. */
export class Arrival implements IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: IncomingRequest['headers']
  readonly abort: TimedSignal = new TimedSignal(CALLER_LEFT, undefined)
  readonly #body: Uint8Array

  constructor({ method, path, headers }: OutgoingRequest, body: Uint8Array) {
    this.method = method
    this.path = path
    this.headers = lowerCased(headers)
    this.#body = body
  }

  readonly readBody = (bytesMax: number): Uint8Array | Promise<Uint8Array> => {
    const { length } = this.#body
    if (length <= bytesMax) return new Uint8Array(this.#body)
    const detail = `the body has ${length} bytes, more than ${bytesMax}`
    return Promise.reject(new HoldfastError('HF_BODY_TOO_LARGE', { detail }))
  }

  get signal(): AbortSignal {
    return this.abort.signal
  }

  /** The caller went away. */
  abandon(): void {
    this.abort.onTime()
  }
}
