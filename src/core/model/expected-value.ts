/**
 * Describes the values that a configuration's schema accepts for a variable, such as `an integer,
 * at least 1`.
 *
 * The description comes from the schema's Standard JSON Schema. It never sees the environment or a
 * validation message, so it cannot contain a variable's value.
 */
import type { Schema } from './schema.ts'

const DESCRIPTION_CHARS_MAX = 200

const TYPES: ReadonlyMap<unknown, string> = new Map([
  ['string', 'a string'],
  ['number', 'a number'],
  ['integer', 'an integer'],
  ['boolean', 'true or false'],
])

const FORMATS: ReadonlyMap<unknown, string> = new Map([
  ['uri', 'a URL'],
  ['email', 'an email address'],
  ['uuid', 'a UUID'],
  ['hostname', 'a host name'],
  ['ipv4', 'an IPv4 address'],
  ['ipv6', 'an IPv6 address'],
  ['date', 'an ISO 8601 date'],
  ['date-time', 'an ISO 8601 date and time'],
  ['duration', 'an ISO 8601 duration'],
])

const BOUNDS = [
  ['minimum', 'at least', ''],
  ['exclusiveMinimum', 'greater than', ''],
  ['maximum', 'at most', ''],
  ['exclusiveMaximum', 'less than', ''],
  ['multipleOf', 'a multiple of', ''],
  ['minLength', 'of length', ' or more'],
  ['maxLength', 'of length', ' or less'],
] as const

/** The options with which each library converts the rest of a schema that JSON cannot represent. */
const LIBRARY_OPTIONS: ReadonlyMap<string, object> = new Map([
  ['zod', { unrepresentable: 'any' }],
  ['arktype', { fallback: (context: unknown) => field(context, 'base') }],
  ['valibot', { errorMode: 'ignore' }],
])

/** Returns `undefined` if the schema says nothing about the variable, or has no JSON Schema. */
export function describeExpected(schema: Schema, variable: string): string | undefined {
  const [input, output] = (['input', 'output'] as const).map((side) =>
    field(field(convert(schema, side), 'properties'), variable),
  )
  // Every variable is a string. If the schema converts it, the result says more.
  const rules = [input, output].map((each) => describeRule(each))
  const rule = rules.find((each) => each !== undefined && each !== TYPES.get('string'))
  const note = field(input, 'description') ?? field(output, 'description')
  const text = typeof note !== 'string' ? rule : rule === undefined ? note : `${rule} (${note})`
  return text?.slice(0, DESCRIPTION_CHARS_MAX)
}

function convert({ '~standard': standard }: Schema, side: 'input' | 'output'): unknown {
  const converter = field(field(standard, 'jsonSchema'), side)
  const options = { target: 'draft-2020-12', libraryOptions: LIBRARY_OPTIONS.get(standard.vendor) }
  try {
    return typeof converter === 'function' ? converter(options) : undefined
  } catch {
    // A library throws if it cannot convert the schema. The error then only names the variable.
    return undefined
  }
}

function describeRule(rule: unknown): string | undefined {
  const [values, constant, anyOf] = ['enum', 'const', 'anyOf'].map((name) => field(rule, name))
  if (Array.isArray(values))
    return `one of ${values.map((each) => JSON.stringify(each)).join(', ')}`
  if (constant !== undefined) return JSON.stringify(constant)
  if (Array.isArray(anyOf))
    return anyOf.flatMap((each) => describeRule(each) ?? []).join(' or ') || undefined
  const kind = describeKind(rule)
  if (kind === undefined) return undefined
  const bounds = BOUNDS.flatMap(([keyword, prefix, suffix]) => {
    const bound = field(rule, keyword)
    // Libraries add the range of safe integers to every integer.
    const isDeclared = typeof bound === 'number' && Math.abs(bound) !== Number.MAX_SAFE_INTEGER
    return isDeclared ? [`${prefix} ${bound}${suffix}`] : []
  })
  return bounds.length === 0 ? kind : `${kind}, ${bounds.join(' and ')}`
}

function describeKind(rule: unknown): string | undefined {
  const pattern = field(rule, 'pattern')
  return (
    FORMATS.get(field(rule, 'format')) ??
    (typeof pattern === 'string' ? `a match for /${pattern}/` : TYPES.get(field(rule, 'type')))
  )
}

function field(value: unknown, name: string): unknown {
  return Reflect.get(Object(value), name)
}
