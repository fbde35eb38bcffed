/**
 * JSON Schemas for the problem details that a service returns for failures and refusals.
 *
 * The RPC server builds these responses without a schema, so the format is repeated here.
 * `test/dev/map/exports.test.ts` validates real responses against it.
 *
 * @see RFC 9457
 */
import type { JsonObject } from '../map/index.ts'

/** The JSON Schema of a failure response. */
export const failureSchema: JsonObject = {
  type: 'object',
  required: ['type', 'title', 'status', 'code', 'effect', 'detail'],
  properties: {
    // A refusal has the same fields, so `type` makes the two mutually exclusive.
    type: { type: 'string', pattern: '^urn:holdfast:error:' },
    title: { type: 'string' },
    status: { type: 'integer', minimum: 400, maximum: 599 },
    code: { type: 'string', description: 'A stable error code, such as `HF_CALL_TIMEOUT`.' },
    effect: {
      enum: ['none', 'unknown'],
      description:
        '`none`: the operation definitely had no effect. `unknown`: it may have taken effect.',
    },
    detail: { type: 'string' },
    fix: { type: 'string' },
    traceId: { type: 'string' },
    issues: { type: 'array', description: 'The validation errors of the input, by field.' },
  },
}

/** Returns the JSON Schema of one of an operation's refusals, on its public or internal route. */
export function refusalSchema(
  operation: string,
  code: string,
  data: JsonObject,
  { status, isPublic }: { readonly status: number; readonly isPublic: boolean },
): JsonObject {
  const publicFields = {
    code: { const: code },
    detail: { type: 'string' },
    traceId: { type: 'string', description: 'The trace of the request in which the handler ran.' },
  }
  const added = isPublic ? publicFields : {}
  return {
    type: 'object',
    required: ['type', 'title', 'status', 'effect', 'refusal', 'data', ...Object.keys(added)],
    properties: {
      type: { const: `urn:holdfast:refusal:${operation}:${code}` },
      title: { type: 'string' },
      status: { const: status },
      ...added,
      effect: { const: 'none' },
      refusal: { const: code },
      data,
    },
  }
}
