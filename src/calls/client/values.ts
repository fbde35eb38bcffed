/**
 * Validates and serializes the values that a caller supplies: the input of a call, and the fallback
 * value of an edge.
 */
import { isSameData } from '../../core/model/serialization/same-data.ts'
import {
  jsonOf,
  parsedAsData,
  type Rejection,
  serialize,
} from '../../core/model/serialization/serialize.ts'
import {
  andThen,
  validate,
  type ValidationResult,
} from '../../core/model/serialization/validate.ts'
import type { EdgeRuntime } from './types.ts'

/** An input that passed its schema, or the reason why it did not. */
export type PreparedInput =
  | {
      readonly issues?: undefined
      /** What every attempt sends. */
      readonly sent: unknown
      /** What the callee's handler receives. */
      readonly parsed: unknown
    }
  | Rejection

/** Returns the function that captures and validates the inputs of one operation. */
export function createInputPreparer(
  runtime: EdgeRuntime,
): (input: unknown) => PreparedInput | Promise<PreparedInput> {
  const { caller, reference } = runtime
  const schema = reference.operation.input
  if (caller.isInProcess === true) {
    return (input) =>
      andThen(validate(schema, input), (validation) =>
        validation.issues === undefined ? { sent: input, parsed: validation.value } : validation,
      )
  }
  if (caller.isExternal(reference.target)) {
    // An external service does not apply the schema, so it receives the parsed result.
    return (input) =>
      andThen(serialize(schema, input, 'external input'), (result): PreparedInput => {
        if (result.issues !== undefined) return result
        const data = parsedAsData(result, { keepsBigints: true })
        return data.issues === undefined ? { sent: data.json, parsed: result.parsed } : data
      })
  }
  return (input) =>
    andThen(serialize(schema, input, 'input'), (result) =>
      result.issues === undefined
        ? requireStableKey(runtime, { sent: jsonOf(result), parsed: result.parsed }, result.text)
        : result,
    )
}

/**
 * Rejects an input whose idempotency key depends on a value that the schema generates, such as a
 * random default. The callee parses the input and derives the key again for every attempt, so each
 * retry would have its own key and repeat the effect.
 */
function requireStableKey(
  { reference: { operation } }: EdgeRuntime,
  input: { readonly sent: unknown; readonly parsed: unknown },
  text: string | undefined,
): PreparedInput | Promise<PreparedInput> {
  const rule = operation.kind === 'command' ? operation.idempotencyKey : undefined
  if (typeof rule !== 'function' || isSameData(input.sent, input.parsed)) return input
  return andThen(validate(operation.input, jsonOf({ text })), (reparsed) => {
    if (reparsed.issues !== undefined) return reparsed
    // The key function takes this schema's output, and both values were parsed by that schema.
    if (Object.is(rule(input.parsed as never), rule(reparsed.value as never))) return input
    const message =
      'the idempotency key depends on a value that the schema generates, so each retry would have its own. Pass that field explicitly'
    return { issues: [{ message }] }
  })
}

/** Parses a fallback exactly as if the callee's handler had returned it. */
export async function parseFallback(
  { caller, reference }: EdgeRuntime,
  value: unknown,
): Promise<ValidationResult<unknown>> {
  const schema = reference.operation.output
  if (caller.isInProcess === true) return validate(schema, value)
  const result = await serialize(schema, value, 'output')
  return result.issues === undefined ? { value: result.parsed } : result
}
