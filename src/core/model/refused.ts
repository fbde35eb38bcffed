/**
 * The error with which a call, or the step of a workflow that makes it, reports a declared business error.
 */

/**
 * The error that `call` throws when the service returns a declared business error. Use
 * `call.outcome` to receive it as a typed value instead.
 */
export class Refused extends Error {
  override readonly name: string = 'Refused'
  readonly edge: string
  readonly code: string
  readonly data: unknown

  constructor(edge: string, code: string, data: unknown) {
    super(`${edge} refused: ${code}`)
    this.edge = edge
    this.code = code
    this.data = data
  }

  /** Lets a workflow return the results of `Promise.allSettled`. */
  toJSON(): Pick<Refused, 'name' | 'edge' | 'code' | 'data'> {
    return { name: this.name, edge: this.edge, code: this.code, data: this.data }
  }
}
