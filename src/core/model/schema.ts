/**
 * The subset of Standard Schema 1.1 that Holdfast uses to work with any schema library.
 *
 * The specification recommends copying the interface. It contains only types, so Zod, Valibot and
 * ArkType work without being imported.
 *
 * @see https://standardschema.dev
 */
import { escapeText } from '../base/errors/escape.ts'

/** One validation problem and its path in the value. */
export interface Issue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** The result of validation: the parsed value, or the issues that were found. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] }

/** A schema from any library that implements Standard Schema. */
export interface Schema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

/** The type that a schema accepts. */
export type InputOf<S extends Schema> = NonNullable<S['~standard']['types']>['input']
/** The type that a schema produces. */
export type OutputOf<S extends Schema> = NonNullable<S['~standard']['types']>['output']

/** A schema that accepts only `undefined` and `null`, for commands without an output. */
export const voidSchema: Schema<void> = {
  '~standard': {
    version: 1,
    vendor: 'holdfast',
    validate: (value) =>
      value === undefined || value === null
        ? { value: undefined }
        : { issues: [{ message: 'expected no value' }] },
  },
}

/** Checks that an option is a Standard Schema. */
export function findSchemaProblem(option: string, value: unknown): string | undefined {
  if ('~standard' in Object(value)) return undefined
  return 'safeParse' in Object(value)
    ? `${option} is a schema of a Zod older than 3.24. Run \`npm install zod@3\` to update it`
    : `${option} must be a schema that implements Standard Schema, or \`unchecked<Type>()\``
}

/** A path or a message can quote a whole request. */
const ISSUE_CHARS_MAX = 1_000

/** Formats the first five issues as one line, such as `items.0.quantity: expected a number`. */
export function describeIssues(issues: readonly Issue[]): string {
  return issues
    .slice(0, 5)
    .map(({ path, message }) => {
      const text = withoutValue(message)
      return path?.length ? `${path.map(formatSegment).join('.')}: ${text}` : text
    })
    .map((text) => escapeText(text.slice(0, ISSUE_CHARS_MAX)))
    .join('; ')
}

/**
 * Some libraries quote the value in a message, which is then stored and logged. Valibot and Zod 3 put it after
 * "received", Effect after "actual" and Yup after "was:". ArkType has it in parentheses, at the end or at the start.
 */
function withoutValue(message: string): string {
  return message
    .slice(0, ISSUE_CHARS_MAX)
    .replace(/\(["'\d[{-].*?\) must be/s, 'must be')
    .replace(/ \(was ["'\d[{-].*/s, '')
    .replace(/\b([Rr]eceived|actual|was:) (?:["'`\d[{-]|true|false).*/s, '$1 another value')
}

function formatSegment(part: PropertyKey | { readonly key: PropertyKey }): string {
  return String(typeof part === 'object' ? part.key : part)
}
