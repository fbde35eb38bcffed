/**
 * The one place where a value meets its schema, on both sides of an edge.
 *
 * Invariants:
 *   V1. What is said about a wrong value is bounded: at most 20 issues of 200 characters each.
 *   V2. A schema that throws has not accepted. Whoever sent the value is told the class of what it threw, and
 *       no more: its message may say anything.
 */
import type { Issue, Schema, Verdict } from '../model/index.ts'
import { restoreDates } from './dates.ts'
import { shapeOf } from './libraries.ts'

/** One issue as it stands on the wire: `{ path: 'items.0.quantity', message: 'expected a number' }`. */
export interface PublicIssue {
  readonly path: string
  readonly message: string
}

const ISSUES_MAX = 20
const MESSAGE_CHARS_MAX = 200

/** A verdict, and what the schema threw if it could give none. */
export type Judgement<Output> = Verdict<Output> & { readonly cause?: unknown }

/**
 * Parses a received value: the receiver's half of the serialization rule. Timestamps become dates where the
 * schema expects a `Date`, and `null` stands for an absent value if the schema does not accept it. Returns a
 * promise only if the schema does. Never throws or rejects.
 */
export function validate<Output>(
  schema: Schema<unknown, Output>,
  value: unknown,
): Judgement<Output> | Promise<Judgement<Output>> {
  const verdict = parse(schema, value)
  if (value !== null) return verdict
  return andThen(verdict, (asNull) =>
    asNull.issues === undefined
      ? asNull
      : andThen(parse(schema, undefined), (absent) => (absent.issues ? asNull : absent)),
  )
}

/** Continues with a result at once if it is there, so that a synchronous schema costs no promise. */
export function andThen<T, U>(
  result: T | Promise<T>,
  step: (result: T) => U | Promise<U>,
): U | Promise<U> {
  return result instanceof Promise ? result.then(step) : step(result)
}

function parse<Output>(
  schema: Schema<unknown, Output>,
  value: unknown,
): Judgement<Output> | Promise<Judgement<Output>> {
  try {
    const shape = shapeOf(schema)
    const restored = shape === undefined ? value : restoreDates(shape, value)
    const verdict = schema['~standard'].validate(restored)
    return verdict instanceof Promise ? verdict.catch(threw) : verdict
  } catch (cause) {
    return threw(cause)
  }
}

function threw(cause: unknown): Judgement<never> {
  const kind = cause instanceof Error ? cause.name : `a ${typeof cause}`
  return { issues: [{ message: `the schema threw ${kind}` }], cause }
}

/** The issues as they may be shown to whoever sent the value. */
export function publicIssues(issues: readonly Issue[]): readonly PublicIssue[] {
  return issues.slice(0, ISSUES_MAX).map(({ path = [], message }) => ({
    path: path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.'),
    message: message.slice(0, MESSAGE_CHARS_MAX),
  }))
}
