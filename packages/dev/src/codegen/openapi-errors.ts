/**
 * Describes in OpenAPI the error body and the validation status that a system declares.
 */
import type { System } from 'holdfast/internal'
import { isObject, type JsonObject, toEmbeddedSchema } from '../map/index.ts'

const FAILURE = { $ref: '#/components/responses/failure' }
const OWN_CONTENT = { 'application/json': { schema: { $ref: '#/components/schemas/error' } } }

/** Returns the component schema of the system's own error body, if it has one. */
export function describeErrorSchemas({ http: { errorBody } }: System): JsonObject {
  if (errorBody === undefined) return {}
  return { error: toEmbeddedSchema(errorBody.schema, 'output', { name: 'error' }) }
}

/** Applies the system's declarations to the Responses Object of a public route. */
export function withDeclaredErrors({ http }: System, responses: JsonObject): JsonObject {
  const { errorBody, validationStatus } = http
  const invalid = { ...FAILURE, description: 'The input is invalid.' }
  const all =
    validationStatus === undefined ? responses : { [validationStatus]: invalid, ...responses }
  if (errorBody === undefined) return all
  return Object.fromEntries(
    Object.entries(all).map(([status, response]) => {
      if (Number(status) < 400 || !isObject(response)) return [status, response]
      const { description = 'The request failed.' } = response
      return [status, { description, content: OWN_CONTENT }]
    }),
  )
}
