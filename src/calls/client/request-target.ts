/**
 * Encodes a call to a Holdfast service as `POST /contract/operation` with a JSON body. Requests to
 * external services are encoded in `external/request.ts`.
 */
import type { EncodedRequest, EdgeRuntime } from './types.ts'

/** Returns the function that encodes the inputs of one operation. The path is computed once. */
export function createRequestEncoder({
  reference,
}: Pick<EdgeRuntime, 'reference'>): (input: unknown) => EncodedRequest {
  const { target, operation } = reference
  const path = `/${target}/${operation.name}`
  return (input) => ({ method: 'POST', path, body: JSON.stringify(input) })
}
