/**
 * Checks whether a reader's JSON Schema accepts every value that a writer's JSON Schema allows.
 *
 * A change is compatible if the reader accepts everything that the writer may send. The check
 * therefore looks, field by field, for values that would be rejected, rather than for differences
 * between the schemas.
 *
 * Invariants:
 *   identical-schemas-match: Identical schemas have no mismatches.
 *   incomparable-means-mismatch: Anything that cannot be compared is a mismatch. The exception is a field that the
 *     writer's schema does not list, which is assumed to be absent. Otherwise no field could ever be added.
 *   mismatches-are-bounded: At most `MISMATCHES_MAX` mismatches are returned.
 *   recursion-is-assumed-compatible: A recursive pair of schemas is assumed to be compatible while it is being
 *     compared. If it is not, results that relied on the assumption are discarded, so a rejected union variant does not
 *     affect the next one.
 *   references-are-compared-too: Identical keywords are compatible only if the schemas that they reference are
 *     compatible.
 *
 * Based on JSON Schema 2020-12. Containment is undecidable in general, so only the listed keywords
 * are compared.
 */
import { isObject, type JsonObject, resolvePointer, jsonEquals } from '../json-schema.ts'

/** A location where the writer may send a value that the reader rejects. */
export interface Mismatch {
  /** The field path, such as `lines[].quantity`. It is empty for the root value. */
  readonly at: string
  readonly kind: 'missing' | 'unknown-field' | 'type' | 'value' | 'bound' | 'unclear'
  /** For example, `string, not integer` or `minimum 0, not 1`. */
  readonly detail: string
}

const MISMATCHES_MAX = 50

/**
 * Returns the mismatches between the writer's and the reader's schemas. The result is empty if they
 * are compatible.
 */
export function findSchemaMismatches(writer: JsonObject, reader: JsonObject): readonly Mismatch[] {
  if (jsonEquals(writer, reader)) return []
  const known = new Map<string, readonly Mismatch[]>()
  return compare({ writer, reader, known }, writer, reader, '').slice(0, MISMATCHES_MAX)
}

interface Comparison {
  readonly writer: JsonObject
  readonly reader: JsonObject
  /**
   * The mismatches of each referenced pair of schemas. The entry is empty while the pair is being
   * compared.
   */
  readonly known: Map<string, readonly Mismatch[]>
}

function compare(
  comparison: Comparison,
  rawWriter: unknown,
  rawReader: unknown,
  at: string,
): readonly Mismatch[] {
  // The schema `false` allows no value. It appears, for example, after the last item of a closed
  // tuple.
  if (rawWriter === false) return []
  if (rawReader === false)
    return [{ at, kind: 'unknown-field', detail: 'no value is allowed here' }]
  const writer = resolveSchema(comparison.writer, rawWriter)
  const reader = resolveSchema(comparison.reader, rawReader)
  if (writer === undefined || reader === undefined) return [unclear(at, 'a reference')]
  const isInline = writer === rawWriter && reader === rawReader
  if (isInline) return compareResolved(comparison, writer, reader, at)
  return compareReferenced(comparison, writer, reader).map((mismatch) => ({
    ...mismatch,
    at: joinPaths(at, mismatch.at),
  }))
}

/** Compares a referenced pair of schemas once, and caches the result for its other locations. */
function compareReferenced(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
): readonly Mismatch[] {
  const { known } = comparison
  const pair = `${JSON.stringify(writer)} ${JSON.stringify(reader)}`
  const before = known.get(pair)
  if (before !== undefined) return before
  const earlier = new Set(known.keys())
  known.set(pair, [])
  const found = compareResolved(comparison, writer, reader, '').slice(0, MISMATCHES_MAX)
  if (found.length === 0) return found
  known.set(pair, found)
  // Pairs found compatible in the meantime may have relied on this pair being compatible
  // (recursion-is-assumed-compatible).
  for (const [each, mismatches] of known)
    if (mismatches.length === 0 && !earlier.has(each)) known.delete(each)
  return found
}

function compareResolved(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
  at: string,
): readonly Mismatch[] {
  const variants = variantsOf(writer)
  if (variants !== undefined)
    return variants.flatMap((each) => compare(comparison, each, reader, at))
  const choices = variantsOf(reader)
  if (choices !== undefined)
    return splitTypes(writer).flatMap((each) => compareWithUnion(comparison, each, choices, at))
  const own = [...compareTypes(writer, reader, at), ...compareValues(writer, reader, at)]
  if (own.length > 0) return own
  return [
    ...compareBounds(writer, reader, at),
    ...compareFields(comparison, writer, reader, at),
    ...compareItems(comparison, writer, reader, at),
    ...compareOpaqueKeywords(comparison, writer, reader, at),
  ]
}

/** The maximum number of consecutive references to follow. A longer chain is treated as a cycle. */
const HOPS_MAX = 16

/**
 * Keywords that cannot be merged by overriding if they appear both next to a `$ref` and in its
 * target.
 */
const UNMERGEABLE = ['properties', 'required', 'anyOf', 'oneOf']

/**
 * Resolves a local `$ref` and merges in its sibling keywords, which are assumed to be narrower. For
 * example, Zod writes `Cents.min(100)` as a reference to `Cents` with `minimum: 100` next to it.
 */
function resolveSchema(root: JsonObject, schema: unknown, hops = 0): JsonObject | undefined {
  if (schema === true || schema === undefined) return {}
  if (!isObject(schema)) return undefined
  const { $ref: reference, ...siblings } = schema
  if (typeof reference !== 'string') return schema
  const target = hops < HOPS_MAX ? resolvePointer(root, reference) : undefined
  const found = target === undefined ? undefined : resolveSchema(root, target, hops + 1)
  if (found === undefined || UNMERGEABLE.some((each) => each in found && each in siblings))
    return undefined
  return { ...found, ...siblings }
}

function variantsOf({ anyOf, oneOf }: JsonObject): readonly unknown[] | undefined {
  if (Array.isArray(anyOf)) return anyOf
  return Array.isArray(oneOf) ? oneOf : undefined
}

/**
 * Splits a list of types into one schema per type, because each may match a different union
 * variant.
 */
function splitTypes(schema: JsonObject): readonly JsonObject[] {
  const { type } = schema
  return Array.isArray(type) ? type.map((each: unknown) => ({ ...schema, type: each })) : [schema]
}

/** One matching variant is enough. If none matches, returns the mismatches of the closest one. */
function compareWithUnion(
  comparison: Comparison,
  writer: JsonObject,
  choices: readonly unknown[],
  at: string,
): readonly Mismatch[] {
  const tried = choices.map((each) => compare(comparison, writer, each, at))
  const [nearest] = tried.toSorted((a, b) => distance(a) - distance(b))
  return nearest ?? [unclear(at, 'an empty union')]
}

/**
 * Scores how far a union variant is from matching; lower is closer. A different type or
 * discriminator counts for more than many small mismatches.
 */
function distance(all: readonly Mismatch[]): number {
  const isFar = all.some(({ kind }) => kind === 'type' || kind === 'value')
  return all.length + (isFar ? MISMATCHES_MAX : 0)
}

const TYPES = ['null', 'boolean', 'object', 'array', 'number', 'string', 'integer'] as const

function compareTypes(writer: JsonObject, reader: JsonObject, at: string): readonly Mismatch[] {
  if (reader['type'] === undefined) return []
  const readerSide = toList(reader['type'])
  const writerSide = typesOf(writer)
  const rejected = writerSide.filter(
    (each) => !readerSide.includes(each) && !(each === 'integer' && readerSide.includes('number')),
  )
  if (rejected.length === 0) return []
  const found = writerSide.length === TYPES.length ? 'anything' : writerSide.join(' or ')
  return [{ at, kind: 'type', detail: `${found}, not ${readerSide.join(' or ')}` }]
}

function typesOf(schema: JsonObject): readonly unknown[] {
  if (schema['type'] !== undefined) return toList(schema['type'])
  const values = valuesOf(schema)
  if (values === undefined) return TYPES
  return [...new Set(values.map(typeOfValue))]
}

function typeOfValue(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  return Number.isInteger(value) ? 'integer' : typeof value
}

function toList(type: unknown): readonly unknown[] {
  return Array.isArray(type) ? type : [type]
}

function valuesOf(schema: JsonObject): readonly unknown[] | undefined {
  if ('const' in schema) return [schema['const']]
  return Array.isArray(schema['enum']) ? schema['enum'] : undefined
}

function compareValues(writer: JsonObject, reader: JsonObject, at: string): readonly Mismatch[] {
  const readerSide = valuesOf(reader)
  if (readerSide === undefined) return []
  const writerSide = valuesOf(writer)
  const known = readerSide.map((each) => JSON.stringify(each)).join(', ')
  if (writerSide === undefined) return [{ at, kind: 'value', detail: `values other than ${known}` }]
  const rejected = writerSide.filter((each) => !readerSide.some((one) => jsonEquals(one, each)))
  return rejected.map((each) => ({ at, kind: 'value', detail: JSON.stringify(each) }))
}

const LOWER = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems', 'minProperties']
const UPPER = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems', 'maxProperties']
const EQUAL = ['pattern', 'format', 'multipleOf', 'uniqueItems', 'contentEncoding']

/** Maps each inclusive bound to its exclusive counterpart, and the reverse. */
const COUNTERPARTS: Readonly<Record<string, string>> = {
  minimum: 'exclusiveMinimum',
  exclusiveMinimum: 'minimum',
  maximum: 'exclusiveMaximum',
  exclusiveMaximum: 'maximum',
}

/** Compares bounds and formats. `compareValues` handles `enum` and `const`. */
function compareBounds(writer: JsonObject, reader: JsonObject, at: string): readonly Mismatch[] {
  const violated = [...LOWER, ...UPPER, ...EQUAL].filter(
    (each) => !isWithinBound(each, writer, reader),
  )
  // Zod writes both a format and its equivalent pattern, so report only the format.
  const reported = violated.includes('format')
    ? violated.filter((each) => each !== 'pattern')
    : violated
  return reported.map((keyword) => {
    const writerKeyword =
      [keyword, COUNTERPARTS[keyword] ?? ''].find((each) => each in writer) ?? keyword
    const writerBound = JSON.stringify(writer[writerKeyword]) ?? 'none'
    const limit = JSON.stringify(reader[keyword])
    const readerBound = writerKeyword === keyword ? limit : `${keyword} ${limit}`
    return { at, kind: 'bound', detail: `${writerKeyword} ${writerBound}, not ${readerBound}` }
  })
}

/**
 * Returns true if the writer stays within one of the reader's bounds, whether its own bound is
 * inclusive or exclusive.
 */
function isWithinBound(keyword: string, writer: JsonObject, reader: JsonObject): boolean {
  const [given, limit] = [writer[keyword], reader[keyword]]
  if (limit === undefined || jsonEquals(given, limit)) return true
  const sign = LOWER.includes(keyword) ? 1 : UPPER.includes(keyword) ? -1 : undefined
  if (typeof limit !== 'number' || sign === undefined) return false
  if (typeof given === 'number' && sign * given >= sign * limit) return true
  const counterpart = writer[COUNTERPARTS[keyword] ?? '']
  if (typeof counterpart !== 'number') return false
  if (keyword.startsWith('exclusive')) return sign * counterpart > sign * limit
  // For integers, an exclusive minimum of 0 equals an inclusive minimum of 1.
  const nearest =
    writer['type'] === 'integer' ? Math.floor(sign * counterpart) + 1 : sign * counterpart
  return nearest >= sign * limit
}

function compareFields(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
  at: string,
): readonly Mismatch[] {
  const writerSide = isObject(writer['properties']) ? writer['properties'] : {}
  const readerSide = isObject(reader['properties']) ? reader['properties'] : {}
  const writerRequired = toList(writer['required'] ?? [])
  const readerRequired = toList(reader['required'] ?? []).map(String)
  const rest = reader['additionalProperties']
  const missing = readerRequired.filter((each) => !writerRequired.includes(each))
  return [
    ...missing.map((each): Mismatch => ({ at: fieldPath(at, each), kind: 'missing', detail: '' })),
    ...Object.entries(writerSide).flatMap(([name, schema]): readonly Mismatch[] => {
      const path = fieldPath(at, name)
      if (name in readerSide) return compare(comparison, schema, readerSide[name], path)
      return rest === undefined ? [] : compare(comparison, schema, rest, path)
    }),
    ...compareAdditionalProperties(comparison, writer, reader, at),
  ]
}

/** Compares `additionalProperties`, which describes the values of a record. */
function compareAdditionalProperties(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
  at: string,
): readonly Mismatch[] {
  const [writerSide, readerSide] = [writer['additionalProperties'], reader['additionalProperties']]
  if (!isObject(writerSide) || readerSide === undefined) return []
  return compare(comparison, writerSide, readerSide, fieldPath(at, '*'))
}

function compareItems(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
  at: string,
): readonly Mismatch[] {
  if (reader['items'] === undefined || writer['items'] === undefined) return []
  return compare(comparison, writer['items'], reader['items'], `${at}[]`)
}

const OPAQUE_KEYWORDS = [
  'allOf',
  'not',
  'if',
  'then',
  'else',
  'prefixItems',
  'contains',
  'patternProperties',
  'propertyNames',
  'dependentRequired',
  'dependentSchemas',
  'unevaluatedProperties',
]

/**
 * Checks the keywords that are not analyzed. They must be identical, and the schemas that they
 * reference must be compatible.
 */
function compareOpaqueKeywords(
  comparison: Comparison,
  writer: JsonObject,
  reader: JsonObject,
  at: string,
): readonly Mismatch[] {
  return OPAQUE_KEYWORDS.flatMap((keyword) => {
    const fragment = { [keyword]: writer[keyword] }
    const references = findReferences(fragment)
    // Under a negation, a referenced schema would have to be compatible in the opposite direction.
    const isNegated = references.length > 0 && /"(?:not|if)":/.test(JSON.stringify(fragment))
    if (isNegated || !jsonEquals(fragment, { [keyword]: reader[keyword] }))
      return [unclear(at, `\`${keyword}\``)]
    const path = keyword === 'prefixItems' ? `${at}[]` : at
    return references.flatMap((each) => compare(comparison, each, each, path))
  })
}

function findReferences(schema: unknown): readonly JsonObject[] {
  if (Array.isArray(schema)) return schema.flatMap(findReferences)
  if (!isObject(schema)) return []
  if (typeof schema['$ref'] === 'string') return [schema]
  return Object.values(schema).flatMap(findReferences)
}

function unclear(at: string, what: string): Mismatch {
  return { at, kind: 'unclear', detail: what }
}

function fieldPath(at: string, name: string): string {
  return at === '' ? name : `${at}.${name}`
}

/** Appends a path within a schema to the path of that schema. */
function joinPaths(at: string, inner: string): string {
  return inner === '' || inner.startsWith('[]') ? at + inner : fieldPath(at, inner)
}
