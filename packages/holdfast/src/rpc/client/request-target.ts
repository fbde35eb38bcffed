/**
 * The address of an operation of a Holdfast service: `POST /contract/operation` with a JSON body.
 * Requests to external services are encoded in `../external/request.ts`.
 */
import type { Arrow } from './types.ts'

/** A request line and the body behind it. */
export interface Address {
  readonly method: string
  readonly path: string
  /** JSON, or `undefined` where everything stands in the path. */
  readonly body: string | undefined
}

/** The addresses of an arrow's operation, by its input. What no input changes is made once. */
export function addresses({ reference }: Pick<Arrow, 'reference'>): (input: unknown) => Address {
  const { target, operation } = reference
  const path = `/${target}/${operation.name}`
  return (input) => ({ method: 'POST', path, body: JSON.stringify(input) })
}
