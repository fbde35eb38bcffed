/**
 * Makes up values for the fields of a JSON Schema.
 *
 * A short value that names its field is preferred, because findings quote it. json-schema-faker
 * generates the values for patterns, formats and other constraints.
 */
import { generateSync } from 'json-schema-faker'
import { typesOf } from '../../codegen/index.ts'
import { asArray, type JsonObject } from '../../map/index.ts'
import { toWords } from '../checks/data/names.ts'
import { EPOCH_MS } from '../kernel/process.ts'
import { PASSWORD } from './session.ts'

const DAY_MS = 86_400_000

const FORMATS: Readonly<Record<string, RegExp>> = {
  uuid: /^[\da-f]{8}-[\da-f-]{27}$/i,
  email: /^\S+@\S+$/,
  uri: /^https?:/,
  url: /^https?:/,
  date: /^\d{4}-\d\d-\d\d$/,
  'date-time': /^\d{4}-\d\d-\d\dT/,
  password: /./,
}

/** True if a schema describes a number. */
export function isNumeric(schema: JsonObject): boolean {
  return typesOf(schema).some((type) => type === 'integer' || type === 'number')
}

/** True if a string or a number meets the constraints of a schema. */
export function fits(schema: JsonObject, value: unknown): boolean {
  const limit = (keyword: string, otherwise: number): number => Number(schema[keyword] ?? otherwise)
  if ('enum' in schema) return asArray(schema['enum']).includes(value)
  if (typeof value === 'number') {
    return (
      isNumeric(schema) &&
      Number.isInteger(value / limit('multipleOf', 1)) &&
      value >= limit('minimum', -Infinity) &&
      value > limit('exclusiveMinimum', -Infinity) &&
      value <= limit('maximum', Infinity) &&
      value < limit('exclusiveMaximum', Infinity)
    )
  }
  const { pattern, format } = schema
  if (typeof value !== 'string' || isNumeric(schema)) return false
  if (value.length < limit('minLength', 0) || value.length > limit('maxLength', Infinity))
    return false
  if (typeof pattern === 'string') return matches(pattern, value)
  return typeof format !== 'string' || FORMATS[format]?.test(value) === true
}

function matches(pattern: string, text: string): boolean {
  try {
    return new RegExp(pattern, pattern.includes('\\p{') ? 'u' : '').test(text)
  } catch {
    // The pattern is in another language's syntax, so the server has to decide.
    return true
  }
}

/** Returns a value for a field. Different ordinals give different values if the schema allows it. */
export function createValue(schema: JsonObject, field: string, ordinal: number): unknown {
  const name = toWords(field)
  const hint = `${name}_${typeof schema['format'] === 'string' ? schema['format'] : ''}`
  const start = /^(?:valid|effective|active)_from/.test(hint) ? -1 : 1
  const days = /(?:^|_)(?:ends?|to|until|out)_/.test(hint) ? 2 : start
  const time = new Date(EPOCH_MS + days * DAY_MS).toISOString()
  const word = `${name.replace(/_id$/, '').replaceAll('_', '').slice(0, 10)}${ordinal}`
  const candidates = [
    ordinal,
    /password/.test(hint) && PASSWORD,
    /email/.test(hint) && `user${ordinal}@example.com`,
    /(?:^|_)ur[il](?:_|$)/.test(hint) && `https://example.com/${ordinal}`,
    ...(/(?:^|_)date|_at_/.test(hint) ? [time, time.slice(0, 10)] : []),
    word.padEnd(Math.min(Number(schema['minLength'] ?? 0), 1_000), 'x'),
  ]
  return candidates.find((each) => fits(schema, each)) ?? fake(schema, ordinal) ?? word
}

function fake(schema: JsonObject, seed: number): unknown {
  // Zod adds a pattern to each format. That of a UUID has the nil UUID as one of three alternatives.
  const { pattern: _pattern, ...withoutPattern } = schema
  const source = schema['format'] === 'uuid' ? withoutPattern : schema
  try {
    return generateSync(source, { seed })
  } catch {
    // The summary lists the operation if the server rejects the substitute.
    return undefined
  }
}
