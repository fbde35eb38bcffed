/**
 * Validates a value against its schema. Both sides of an edge use this module.
 *
 * Invariants:
 *   validation-issues-are-bounded: The sender of an invalid value receives at most 20 issues, each with a path and a
 *     message of at most 200 characters.
 *   throwing-schema-means-invalid: If a schema throws, the value is invalid. The sender receives only the name of the
 *     error, because its message may contain sensitive data.
 *   cost-is-checked-before-validation: A value reaches its schema only if that has a bounded cost
 *     (`validation-cost.ts`).
 */
import { isError } from '../../base/errors/is-error.ts'
import type { Issue, Schema, SchemaResult } from '../schema.ts'
import { restoreDates } from './dates.ts'
import { shapeOf } from './shape-of-schema.ts'
import { TooComplexError } from './shape-cache.ts'
import { assertAffordable } from './validation-cost.ts'

/** An issue in its wire format: `{ path: 'items.0.quantity', message: 'expected a number' }`. */
export interface PublicIssue {
  readonly path: string
  readonly message: string
}

const ISSUES_MAX = 20
const MESSAGE_CHARS_MAX = 200

/** The result of a validation. `cause` is set if the schema threw. */
export type ValidationResult<Output> = SchemaResult<Output> & { readonly cause?: unknown }

/**
 * Parses a received value: the receiver's half of the serialization rule. Timestamps become dates
 * where the schema expects a `Date`, and `null` stands for an absent value if the schema does not
 * accept it. Returns a promise only if the schema does. Never throws or rejects.
 */
export function validate<Output>(
  schema: Schema<unknown, Output>,
  value: unknown,
): ValidationResult<Output> | Promise<ValidationResult<Output>> {
  const verdict = parse(schema, value)
  if (value !== null) return verdict
  return andThen(verdict, (asNull) =>
    asNull.issues === undefined
      ? asNull
      : andThen(parse(schema, undefined), (absent) => (absent.issues ? asNull : absent)),
  )
}

/**
 * Calls `step` with the result, synchronously unless it is a promise. A synchronous schema
 * therefore allocates no promise.
 */
export function andThen<T, U>(
  result: T | Promise<T>,
  step: (result: T) => U | Promise<U>,
): U | Promise<U> {
  return result instanceof Promise ? result.then(step) : step(result)
}

/** Converts JSON back to the input of a schema, without parsing it. It can modify `json`. */
export function toSchemaInput(schema: Schema, json: unknown): unknown {
  const shape = shapeOf(schema)
  return shape === undefined ? json : restoreDates(shape, json)
}

function parse<Output>(
  schema: Schema<unknown, Output>,
  value: unknown,
): ValidationResult<Output> | Promise<ValidationResult<Output>> {
  try {
    assertAffordable(shapeOf(schema), value)
    const verdict = schema['~standard'].validate(toSchemaInput(schema, value))
    return verdict instanceof Promise ? verdict.catch(resultOfError) : verdict
  } catch (cause) {
    return resultOfError(cause)
  }
}

function resultOfError(cause: unknown): ValidationResult<never> {
  if (cause instanceof TooComplexError) return { issues: cause.issues }
  const kind = isError(cause) ? cause.name : `a ${typeof cause}`
  return { issues: [{ message: `the schema threw ${kind}` }], cause }
}

/** Returns the issues in a bounded form that can be sent to the client (validation-issues-are-bounded). */
export function publicIssues(issues: readonly Issue[]): readonly PublicIssue[] {
  return issues.slice(0, ISSUES_MAX).map(({ path = [], message }) => ({
    path: path
      .map((part) => String(typeof part === 'object' ? part.key : part))
      .join('.')
      .slice(0, MESSAGE_CHARS_MAX),
    message: message.slice(0, MESSAGE_CHARS_MAX),
  }))
}
