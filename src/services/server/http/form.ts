/**
 * Splits query strings and forms into fields.
 *
 * Invariants:
 *   form-values-are-bounded: At most 1,000 values are read.
 *   form-names-are-never-paths: A name is never interpreted as a path, so it cannot build nested objects or reach a
 *     prototype. The only suffixes with a meaning are `[]`, which is removed, and `[json]`.
 */
import type { HoldfastError } from '../../../core/base/errors/error.ts'
import { parseJson } from '../../../core/model/serialization/json.ts'
import type { TextField } from '../../../core/model/serialization/text-fields.ts'
import { excerpt, malformedError } from '../body.ts'
import { checkMultipart } from './multipart-limits.ts'

/** The fields of a query string or a body. */
export interface SentFields {
  /** The fields that must still be decoded according to the schema. */
  readonly texts: ReadonlyMap<string, TextField>
  readonly json: ReadonlyMap<string, unknown>
}

const VALUES_MAX = 1_000
const URL_ENCODED = /^application\/x-www-form-urlencoded\s*(;\s*charset="?utf-8"?\s*)?$/i
const MULTIPART = /^multipart\/form-data\s*;/i

/** True for the content types of HTML forms that Holdfast can read. */
export function isForm(contentType: string): boolean {
  return URL_ENCODED.test(contentType) || MULTIPART.test(contentType)
}

/** True for `multipart/form-data`, even without a boundary. */
export function isMultipart(contentType: string): boolean {
  return MULTIPART.test(`${contentType};`)
}

/** Decodes the text fields of an upload. @throws HF_REQUEST_MALFORMED (effect none) */
export function decodeFormFields(fields: readonly (readonly [string, Uint8Array])[]): SentFields {
  if (fields.length > VALUES_MAX) throw tooManyError()
  return groupFields(
    fields.map(([name, bytes]) => [name, decodeUtf8(bytes)]),
    { source: 'form' },
  )
}

/** Parses a query string without its `?`. @throws HF_REQUEST_MALFORMED (effect none) */
export function parseQuery(text: string): SentFields {
  return groupFields(splitPairs(text), {})
}

/** Parses a body for which `isForm` is true. @throws HF_REQUEST_MALFORMED (effect none) */
export function parseForm(
  bytes: Uint8Array,
  contentType: string,
): SentFields | Promise<SentFields> {
  if (MULTIPART.test(contentType)) return parseMultipart(bytes, contentType)
  return groupFields(splitPairs(decodeUtf8(bytes)), { source: 'form' })
}

type Pair = readonly [name: string, value: string]

/** `URLSearchParams` is not used, because it replaces invalid UTF-8 instead of rejecting it. */
function splitPairs(text: string): readonly Pair[] {
  const pairs = text.split('&', VALUES_MAX + 1)
  if (pairs.length > VALUES_MAX) throw tooManyError()
  return pairs
    .filter((pair) => pair !== '')
    .map((pair) => {
      const spaced = pair.replaceAll('+', ' ')
      const end = spaced.includes('=') ? spaced.indexOf('=') : spaced.length
      return [decodePercent(spaced.slice(0, end)), decodePercent(spaced.slice(end + 1))]
    })
}

async function parseMultipart(bytes: Uint8Array, contentType: string): Promise<SentFields> {
  const form = await new Response(Uint8Array.from(bytes), {
    headers: { 'content-type': checkMultipart(bytes, contentType, VALUES_MAX) },
  })
    // `formData` is discouraged only for unbounded bodies.
    .formData()
    .catch((cause: unknown) => {
      throw malformedError('the body is not a valid multipart form', cause)
    })
  const pairs = [...form].map(([name, value]): Pair => {
    if (typeof value === 'string') return [name, value]
    throw malformedError(`the form field '${excerpt(name)}' is a file, which is not supported`)
  })
  if (pairs.length > VALUES_MAX) throw tooManyError()
  return groupFields(pairs, { source: 'form' })
}

function groupFields(pairs: readonly Pair[], origin: Pick<TextField, 'source'>): SentFields {
  const texts = new Map<string, TextField>()
  const json = new Map<string, unknown>()
  for (const [name, group] of Map.groupBy(pairs, ([sent]) => sent.replace(/\[(json)?\]$/, ''))) {
    const values = group.map(([, value]) => value)
    if (!group.some(([sent]) => sent.endsWith('[json]'))) texts.set(name, { values, ...origin })
    else if (values.length === 1) json.set(name, parseJson(Buffer.from(values.join(''))))
    else throw malformedError(`the field '${excerpt(name)}' was sent as JSON and a second time`)
  }
  return { texts, json }
}

const utf8 = new TextDecoder('utf-8', { fatal: true })

function decodeUtf8(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes)
  } catch (cause) {
    throw malformedError('the form is not valid UTF-8', cause)
  }
}

function decodePercent(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw malformedError('the query string or form is not percent-encoded UTF-8', cause)
  }
}

function tooManyError(): HoldfastError {
  return malformedError(`the query string or form has more than ${VALUES_MAX} values`)
}
