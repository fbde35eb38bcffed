/**
 * Converts inputs, outputs, business errors and events to validated JSON for sending
 * (docs/reference/serialization.md).
 *
 * The sender writes the declared fields of the schema's input as JSON, and the receiver parses that
 * JSON with the schema (`validate`). A receiver that does not have the schema gets the parsed
 * result instead.
 *
 * Invariants:
 *   transforms-apply-once: A transform or a default takes effect exactly once: a parsed result is parsed again only if
 *     that is known to change nothing.
 *   undeclared-fields-are-never-sent: A field that the schema does not declare is never sent. If it cannot be removed,
 *     nothing is sent.
 *   sender-validates-what-receiver-parses: The sender validates the JSON that the receiver will parse, in the same way.
 *   value-is-read-synchronously: The value is read before `serialize` returns, even if the schema is asynchronous.
 *
 * Rejected alternatives: ADR 0030.
 */
import { isDeepStrictEqual, types } from 'node:util'
import { isSameData } from './same-data.ts'
import { isError } from '../../base/errors/is-error.ts'
import type { Issue, Schema } from '../schema.ts'
import { fillDefaults } from './defaults.ts'
import { andThen, toSchemaInput, type ValidationResult, validate } from './validate.ts'
import { encode, type EncoderOptions, Unserializable } from './encoder.ts'
import { findHiddenValue } from './hidden-values.ts'
import { shapeOf } from './shape-of-schema.ts'
import { TooComplexError } from './shape-cache.ts'
import { ANY, isPlainObject } from './shape.ts'
import { PAYLOAD_BYTES_MAX, STORED_BYTES_MAX, TooLargeError, VALUE_BYTES_MAX } from './size.ts'
import { mayHaveMarks, readStoredJson, writeStoredJson } from './stored-json.ts'
import { isZod3 } from './zod3.ts'

/** Why a value cannot be sent. `cause` is what the schema or a getter threw. */
export interface Rejection {
  readonly issues: readonly Issue[]
  readonly cause?: unknown
  /** True if PostgreSQL cannot store a text in the value. */
  readonly isUnstorable?: boolean
  /** True if the value was not copied, because it exceeds the limit of its destination. */
  readonly isTooLarge?: boolean
  /**
   * True if an option of a union or a preprocessing step reported the issues while the value was
   * copied.
   */
  readonly isFromSchema?: boolean
}

/** A value that is ready to send. */
export interface Serialized {
  readonly issues?: undefined
  /** JSON for a receiver that has the schema, or `undefined` if the value is absent. */
  readonly text: string | undefined
  /**
   * The value that the receiver gets by parsing `text`. Idempotency keys and ordering keys are
   * derived from it.
   */
  readonly parsed: unknown
}

/** The result of `serialize`. */
export type Serialization = Serialized | Rejection

/** What a value is sent as. `stored` is for jobs and workflows, and `readStored` reads its text. */
export type Destination =
  | 'input'
  | 'external input'
  | 'output'
  | 'business error'
  | 'event'
  | 'stored'

const OPTIONS: Readonly<Record<Destination, EncoderOptions>> = {
  input: { untypedDates: 'reject', bytesMax: VALUE_BYTES_MAX },
  'external input': { untypedDates: 'stringify', stringifiesTemporal: true },
  output: { untypedDates: 'reject', bytesMax: VALUE_BYTES_MAX },
  'business error': { untypedDates: 'reject', depth: 1, bytesMax: VALUE_BYTES_MAX },
  event: { untypedDates: 'reject', isJsonb: true, bytesMax: PAYLOAD_BYTES_MAX },
  stored: { untypedDates: 'reject', isPlainData: true, bytesMax: STORED_BYTES_MAX },
}

/**
 * Captures and validates a value. Returns a promise only if the schema does. Never throws or
 * rejects.
 */
export function serialize(
  schema: Schema,
  value: unknown,
  destination: Destination,
): Serialization | Promise<Serialization> {
  if (destination !== 'stored' || shapeOf(schema) !== undefined)
    return serializeAs(schema, value, destination)
  // Only the schema knows whether it expects a `Date` or a timestamp, so it is offered both.
  const json = attempt(() =>
    encode(ANY, value, { untypedDates: 'stringify', bytesMax: STORED_BYTES_MAX }),
  )
  return andThen(serializeAs(schema, value, 'stored'), (first) => {
    if (first.issues === undefined || json.issues !== undefined) return first
    return andThen(serializeAs(schema, json.json, 'stored'), (next) => (next.issues ? first : next))
  })
}

/** A value of a job, a workflow or an event, whose `text` includes its defaults. */
export interface SerializedWork extends Serialized {
  /** The text without the defaults, which is the same whenever a caller passes the same value. */
  readonly passedText: string | undefined
}

/**
 * Like `serialize`, for a value that each attempt parses again. Its defaults are written into the text, so that all
 * attempts and the keys get the same value even if a default is random.
 */
export function serializeWork(
  schema: Schema,
  value: unknown,
  destination: 'stored' | 'event',
): SerializedWork | Rejection | Promise<SerializedWork | Rejection> {
  return andThen(serialize(schema, value, destination), (passed) => {
    if (passed.issues !== undefined) return passed
    const result = andThen(withDefaults(schema, passed, destination), (filled) =>
      filled.issues === undefined ? chooseStored(schema, filled, destination) : filled,
    )
    return andThen(result, (last): SerializedWork | Rejection =>
      last.issues === undefined ? { ...last, passedText: passed.text } : last,
    )
  })
}

function withDefaults(
  schema: Schema,
  passed: Serialized,
  destination: Destination,
): Serialization | Promise<Serialization> {
  const data = dataOf(schema, passed)
  const filled = attempt(() => {
    const all = fillDefaults(schema, data, OPTIONS[destination])
    return Object.is(all, data) ? data : toSchemaInput(schema, all)
  })
  if (filled.issues !== undefined) return filled
  if (Object.is(filled.json, data)) return passed
  // The caller's value is valid, so it is kept if the defaults make it ambiguous.
  return andThen(serialize(schema, filled.json, destination), (all) => (all.issues ? passed : all))
}

/**
 * Stores the parsed result instead, if the schema accepts it unchanged. That keeps the values that no definition
 * shows, such as a fallback, a field that a transform adds, or a default of an unknown library. It also stores nothing
 * that a transform masks, and where it is not possible, such a value is rejected.
 */
function chooseStored(
  schema: Schema,
  given: Serialized,
  destination: 'stored' | 'event',
): Serialization | Promise<Serialization> {
  // This runs for every job. A text without marks has no `Temporal` value to search for.
  const isEqual = mayHaveMarks(given.text ?? '') ? isSameData : isDeepStrictEqual
  if (isEqual(dataOf(schema, given), given.parsed)) return given
  // Subscribers can have other schemas, so an event is never replaced by the producer's parsed result.
  if (destination === 'event') return rejectIfHiding(schema, given)
  return andThen(serialize(schema, given.parsed, 'stored'), (again) =>
    again.issues === undefined && isSameData(again.parsed, given.parsed)
      ? again
      : rejectIfHiding(schema, given),
  )
}

/** Rejects a text that has a value which the schema masks or drops (`hidden-values.ts`). */
export function rejectIfHiding(schema: Schema, given: Serialized): Serialization {
  const data = toSchemaInput(schema, dataOf(schema, given))
  const hidden = findHiddenValue(shapeOf(schema) ?? ANY, data, given.parsed)
  return hidden === undefined ? given : { issues: [hidden] }
}

function dataOf(schema: Schema, { text }: Serialized): unknown {
  return text === undefined ? undefined : readStored(schema, text)
}

function serializeAs(
  schema: Schema,
  value: unknown,
  destination: Destination,
): Serialization | Promise<Serialization> {
  const captured = capture(schema, value, destination)
  if (captured.issues !== undefined)
    return captured.isFromSchema === true ? withHints(captured, value) : captured
  // Written first, because a transform may modify its argument.
  const text: string | undefined =
    destination === 'stored'
      ? writeStored(schema, captured.json, value)
      : JSON.stringify(captured.json)
  return andThen(validate(schema, captured.json), (verdict) => {
    if (verdict.issues !== undefined) return withHints(verdict, value)
    const whole = { text, parsed: verdict.value }
    if (text === undefined)
      return destination === 'output' || destination === 'event' ? asNull(schema, whole) : whole
    return shapeOf(schema) === undefined ? pruneByResult(schema, text, whole) : whole
  })
}

/** Returns the text of the `data` that was captured from `original` as `stored`. */
export function writeStored(schema: Schema, data: unknown, original: unknown): string | undefined {
  return writeStoredJson(data, shapeOf(schema)?.kind === 'any' ? data : original)
}

/** Returns a new copy of the data in stored text, for `validate`. An earlier schema may have written it. */
export function readStored(schema: Schema, text: string): unknown {
  return readStoredJson(text, { hasSchema: shapeOf(schema)?.kind !== 'any' })
}

/** JSON data, or the reason why there is none. */
export type Captured = { readonly json: unknown; readonly issues?: undefined } | Rejection

/**
 * Copies the declared part of a value without validating it. If the schema's library is not
 * supported, it copies the whole value.
 */
export function capture(schema: Schema, value: unknown, destination: Destination): Captured {
  const options = OPTIONS[destination]
  return attempt(() => {
    const shape = shapeOf(schema)
    if (shape !== undefined) return encode(shape, value, options)
    return encode(ANY, value, { ...options, untypedDates: 'stringify' })
  })
}

/** Returns the size of a value's declared part without validating it, for a caller that cannot wait for the schema. */
export function measureBytes(schema: Schema, value: unknown, destination: Destination): number {
  const captured = capture(schema, value, destination)
  if (captured.issues !== undefined) return 0
  return Buffer.byteLength(writeStoredJson(captured.json) ?? '')
}

/**
 * Copies the part of a value from which an idempotency key is derived. With Zod 3 that includes the
 * undeclared fields, because the keys that have been sent must not change.
 */
export function captureForKey(schema: Schema, value: unknown, destination: Destination): Captured {
  if (isZod3(schema)) {
    const bytesMax = destination === 'stored' ? VALUE_BYTES_MAX : undefined
    const whole = attempt(() => encode(ANY, value, { untypedDates: 'stringify', bytesMax }))
    if (whole.issues === undefined) return whole
  }
  return capture(schema, value, destination)
}

/**
 * The parsed result as data for a receiver without the schema. Dates stay dates, for the caller to
 * format.
 */
export function parsedAsData(
  { parsed }: Serialized,
  options: Pick<EncoderOptions, 'keepsBigints'> = {},
): Captured {
  return attempt(() => encode(ANY, parsed, { ...options, untypedDates: 'keep' }))
}

/** A new copy of the JSON data. */
export function jsonOf({ text }: Pick<Serialized, 'text'>): unknown {
  return text === undefined ? undefined : JSON.parse(text)
}

function attempt(run: () => unknown): Captured {
  try {
    return { json: run() }
  } catch (cause) {
    if (cause instanceof Unserializable)
      return {
        issues: cause.issues,
        isUnstorable: cause.reason === 'text',
        isFromSchema: cause.reason === 'schema',
      }
    if (cause instanceof TooComplexError) return { issues: cause.issues }
    if (cause instanceof TooLargeError)
      return { issues: [{ message: cause.message }], isTooLarge: true }
    const kind = isError(cause) ? cause.name : `a ${typeof cause}`
    return { issues: [{ message: `the schema or a getter of the value threw ${kind}` }], cause }
  }
}

/**
 * Adds hints to the issues. The schema validated the JSON and not the sender's original value, so
 * its own messages can be confusing.
 */
function withHints({ issues, cause }: Rejection, value: unknown): Rejection {
  const hinted = Array.from(issues, (issue) => {
    const hint = hintAt(value, issue.path)
    return hint === undefined ? issue : { path: issue.path, message: `${issue.message}. ${hint}` }
  })
  return { issues: hinted, cause }
}

function hintAt(value: unknown, path: Issue['path'] = []): string | undefined {
  let found: PropertyDescriptor | undefined = { value }
  for (const part of path) {
    const key = typeof part === 'object' ? part.key : part
    found = Object.getOwnPropertyDescriptor(Object(found?.value), key)
  }
  if (types.isDate(found?.value))
    return 'A Date is sent as an ISO timestamp, which z.coerce.date() and z.iso.datetime() accept'
  if (path.length > 0 && found !== undefined && 'value' in found && found.value === undefined)
    return 'JSON omits a field that is undefined. Declare the key as optional, or send a value'
  return undefined
}

/** An absent output or payload travels as `null`, which must not turn into a different value. */
function asNull(schema: Schema, absent: Serialized): Serialization | Promise<Serialization> {
  return andThen(validate(schema, null), (verdict) => {
    if (isSame(verdict, absent.parsed ?? null, null)) return absent
    return { issues: [{ message: 'undefined would arrive as null. Send a value or null' }] }
  })
}

/**
 * For a library whose definitions Holdfast cannot read: keeps the fields that appear in the parsed
 * result, provided that they alone give the same result.
 */
function pruneByResult(
  schema: Schema,
  text: string,
  whole: Serialized,
): Serialization | Promise<Serialization> {
  const json = restrict(readStored(schema, text), whole.parsed)
  // For JSON data, this is the text of `JSON.stringify`.
  const pruned = writeStoredJson(json)
  if (pruned === text) return whole
  return andThen(validate(schema, json), (verdict) => {
    if (isSame(verdict, whole.parsed)) return { text: pruned, parsed: whole.parsed }
    const message =
      'the schema reshapes an object, so its declared fields are unknown. Use Zod, Valibot or ArkType, or move the transform into the handler'
    return { issues: [{ message }] }
  })
}

function isSame(verdict: ValidationResult<unknown>, expected: unknown, absentAs?: null): boolean {
  if (verdict.issues !== undefined) return false
  return isSameData(verdict.value === undefined ? absentAs : verdict.value, expected)
}

/** Returns the parts of `json` whose keys `parsed` has too. */
export function restrict(json: unknown, parsed: unknown): unknown {
  if (Array.isArray(json)) {
    const items: readonly unknown[] = Array.isArray(parsed) ? parsed : []
    return json.map((item: unknown, index) => restrict(item, items[index]))
  }
  if (!isPlainObject(json)) return json
  const result: object = Object(parsed)
  return Object.fromEntries(
    Object.entries(json)
      .filter(([key]) => Object.hasOwn(result, key))
      .map(([key, field]) => [key, restrict(field, Reflect.get(result, key))]),
  )
}
