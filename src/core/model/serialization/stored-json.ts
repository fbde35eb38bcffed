/**
 * Writes and reads the text of the inputs, results, checkpoints and events of jobs and workflows.
 *
 * The text is ordinary JSON. A value that JSON lacks is a string with a mark, which is one character
 * that is written as an escape although it needs none. The bigint 12 is `"1\u0032"`, and the string
 * '12' is `"12"`.
 *
 * Invariants:
 *   payloads-cannot-imitate-marks: `JSON.stringify` never escapes a letter, a digit, a hyphen or a colon. No payload
 *     can therefore imitate a mark.
 *   marks-preserve-the-structure: A reader that ignores marks, such as the console, sees the same structure, with a
 *     string in place of each marked value.
 *   stored-json-is-never-jsonb: The text is stored as `json` or `text`, and read as text. `jsonb` would remove the
 *     marks.
 *   stored-json-gets-no-operators: The text can contain NUL and lone surrogates, on which PostgreSQL's JSON operators
 *     fail. No statement applies an operator to it.
 *
 * ASP.NET AJAX marked its dates with a redundant escape too. Rejected alternatives: ADR 0110.
 */
import { types } from 'node:util'
import {
  isTemporal,
  parseTemporal,
  type TemporalType,
  temporalTypeOf,
  temporalTypesOfText,
  type TemporalValue,
} from '../../base/time/temporal.ts'
import { assert } from '../../base/errors/assert.ts'
import { parseTimestamp, toDate } from '../../base/world/timestamp.ts'
import { assertDecrypted } from '../../encryption/ciphertext.ts'

/**
 * The mark of a timestamp that a schema declares as a date is its `T`. `markTemporal` describes that of a
 * `Temporal` value. Any other is the last character.
 */
const DECLARED_DATE = escapeCharacter('T')

/** The text of `undefined`, for a column that cannot be null. */
export const STORED_UNDEFINED: string = mark('undefined')

const INVALID_DATE = 'Invalid Date'

/**
 * Returns plain data as text, or `undefined` for `undefined`.
 *
 * @param original - The value from which a schema's encoder made the data. It has a `Date` where that wrote a timestamp.
 */
export function writeStoredJson(data: unknown, original: unknown = data): string | undefined {
  return data === undefined ? undefined : write(data, original)
}

function write(data: unknown, original: unknown): string {
  if (typeof data === 'string' && types.isDate(original))
    return JSON.stringify(data).replace('T', DECLARED_DATE)
  if (data === undefined || typeof data === 'bigint') return mark(String(data))
  if (typeof data === 'number' && !Number.isFinite(data)) return mark(String(data))
  if (typeof data !== 'object' || data === null) return JSON.stringify(data)
  if (types.isDate(data))
    return mark(Number.isNaN(data.getTime()) ? INVALID_DATE : data.toISOString())
  if (isTemporal(data)) return markTemporal(temporalTypeOf(data), data.toJSON())
  const writeAt = (key: string | number): string =>
    write(Reflect.get(data, key), Reflect.get(Object(original), key))
  if (Array.isArray(data)) return `[${data.map((_, index) => writeAt(index)).join()}]`
  const fields = Object.keys(data).map((key) => `${JSON.stringify(key)}:${writeAt(key)}`)
  return `{${fields.join()}}`
}

function mark(text: string): string {
  return `"${text.slice(0, -1)}${escapeCharacter(text.slice(-1))}"`
}

/**
 * Returns the text of a `Temporal` value as a JSON string in which the first `-`, `:` or `P` is the mark. If several
 * types are written alike, the second of them has the second such character as its mark, and so on. Version 0.4 reads
 * each as the string that it would have stored itself.
 */
export function markTemporal(type: TemporalType, text: string): string {
  const position = temporalTypesOfText(text).indexOf(type)
  let count = 0
  return JSON.stringify(text).replaceAll(/[-:P]/g, (character) =>
    count++ === position ? escapeCharacter(character) : character,
  )
}

/** Returns the type with which `markTemporal` has written a string as `source`, if it has. */
export function markedTemporalType(text: string, source = ''): TemporalType | undefined {
  if (!mayHaveMarks(source)) return undefined
  return temporalTypesOfText(text).find((each) => markTemporal(each, text) === source)
}

/** Reads a text that is known to stand for a `Temporal` value. @throws RangeError, as for an unknown time zone */
export function readTemporal(type: TemporalType, text: string): TemporalValue {
  const value = parseTemporal(type, text)
  if (value !== undefined) return value
  if (!('Temporal' in globalThis))
    throw new RangeError(
      `this Node.js was built without Temporal, so it cannot read a stored Temporal.${type}. Use a build from https://nodejs.org`,
    )
  throw new RangeError(`Temporal.${type} cannot read '${text}'`)
}

function escapeCharacter(character: string): string {
  return `\\u00${character.charCodeAt(0).toString(16)}`
}

/** False if the text certainly has no mark. */
export function mayHaveMarks(text: string): boolean {
  return text.includes('\\') && /\\u00(?:[3-7]|2d)/.test(text)
}

/**
 * Reverses `writeStoredJson`. If the reader `hasSchema`, a declared date stays a timestamp, which
 * upcasters expect and which that schema converts.
 */
export function readStoredJson(text: string, { hasSchema }: { hasSchema: boolean }): unknown {
  assertDecrypted(text)
  if (!mayHaveMarks(text)) return JSON.parse(text)
  return JSON.parse(text, (_key, value: unknown, context) => {
    // `JSON.parse` leaves a hole for `undefined`, which `map` would skip.
    if (Array.isArray(value)) return Array.from(value)
    if (typeof value !== 'string') return value
    assert(context.source !== undefined, 'JSON.parse passes the source text')
    if (!mayHaveMarks(context.source)) return value
    if (hasSchema && context.source.includes(DECLARED_DATE)) return value
    const type = markedTemporalType(value, context.source)
    return type === undefined ? revive(value) : readTemporal(type, value)
  })
}

/** A string that contains a backslash of its own matches none of these forms. */
function revive(text: string): unknown {
  if (text === 'undefined') return undefined
  if (text === INVALID_DATE) return toDate(NaN)
  if (/^-?\d+$/.test(text)) return BigInt(text)
  if (/^(?:NaN|-?Infinity)$/.test(text)) return Number(text)
  return parseTimestamp(text) ?? text
}

/** Returns the text as a reader that ignores marks sees it (marks-preserve-the-structure). */
export function withoutMarks(text: string): string {
  return mayHaveMarks(text) ? JSON.stringify(JSON.parse(text)) : text
}
