/**
 * Checks whether a reader's JSON Schema accepts every value that a writer's JSON Schema allows.
 *
 * A change is compatible if the reader accepts everything that the writer may send. The check
 * therefore looks, field by field, for values that would be rejected, rather than for differences
 * between the schemas.
 *
 * Invariants:
 *   S1. Identical schemas have no mismatches.
 *   S2. Anything that cannot be compared is a mismatch. The exception is a field that the writer's
 *       schema does not list, which is assumed to be absent. Otherwise no field could ever be
 *       added.
 *   S3. At most `MISMATCHES_MAX` mismatches are returned.
 *   S4. A recursive pair of schemas is assumed to be compatible while it is being compared. If it
 *       is not, results that relied on the assumption are discarded, so a rejected union variant
 *       does not affect the next one.
 *   S5. Identical keywords are compatible only if the schemas that they reference are compatible.
 *
 * Based on JSON Schema 2020-12. Containment is undecidable in general, so only the listed keywords
 * are compared.
 */
import { isObject, type JsonObject, referred, sameJson } from '../json-schema.ts'

/** A location where the writer may send a value that the reader rejects. */
export interface Gap {
  /** The field path, such as `lines[].quantity`. It is empty for the root value. */
  readonly at: string
  readonly kind: 'missing' | 'unknown-field' | 'type' | 'value' | 'bound' | 'unclear'
  /** For example, `string, not integer` or `minimum 0, not 1`. */
  readonly detail: string
}

const GAPS_MAX = 50

/**
 * Returns the mismatches between the writer's and the reader's schemas. The result is empty if they
 * are compatible.
 */
export function schemaGaps(written: JsonObject, accepted: JsonObject): readonly Gap[] {
  if (sameJson(written, accepted)) return []
  const known = new Map<string, readonly Gap[]>()
  return gaps({ written, accepted, known }, written, accepted, '').slice(0, GAPS_MAX)
}

interface Comparison {
  readonly written: JsonObject
  readonly accepted: JsonObject
  /**
   * The mismatches of each referenced pair of schemas. The entry is empty while the pair is being
   * compared.
   */
  readonly known: Map<string, readonly Gap[]>
}

function gaps(
  whole: Comparison,
  fromWritten: unknown,
  fromAccepted: unknown,
  at: string,
): readonly Gap[] {
  // The schema `false` allows no value. It appears, for example, after the last item of a closed
  // tuple.
  if (fromWritten === false) return []
  if (fromAccepted === false) return [{ at, kind: 'unknown-field', detail: 'no value is allowed here' }]
  const written = resolved(whole.written, fromWritten)
  const accepted = resolved(whole.accepted, fromAccepted)
  if (written === undefined || accepted === undefined) return [unclear(at, 'a reference')]
  const isOwn = written === fromWritten && accepted === fromAccepted
  if (isOwn) return shapeGaps(whole, written, accepted, at)
  return sharedGaps(whole, written, accepted).map((gap) => ({ ...gap, at: joined(at, gap.at) }))
}

/** Compares a referenced pair of schemas once, and caches the result for its other locations. */
function sharedGaps(whole: Comparison, written: JsonObject, accepted: JsonObject): readonly Gap[] {
  const { known } = whole
  const pair = `${JSON.stringify(written)} ${JSON.stringify(accepted)}`
  const before = known.get(pair)
  if (before !== undefined) return before
  const earlier = new Set(known.keys())
  known.set(pair, [])
  const found = shapeGaps(whole, written, accepted, '').slice(0, GAPS_MAX)
  if (found.length === 0) return found
  known.set(pair, found)
  // Pairs found compatible in the meantime may have relied on this pair being compatible (S4).
  for (const [each, its] of known) if (its.length === 0 && !earlier.has(each)) known.delete(each)
  return found
}

function shapeGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  const variants = variantsOf(written)
  if (variants !== undefined) return variants.flatMap((each) => gaps(whole, each, accepted, at))
  const choices = variantsOf(accepted)
  if (choices !== undefined)
    return typesApart(written).flatMap((each) => choiceGaps(whole, each, choices, at))
  const own = [...typeGaps(written, accepted, at), ...valueGaps(written, accepted, at)]
  if (own.length > 0) return own
  return [
    ...boundGaps(written, accepted, at),
    ...fieldGaps(whole, written, accepted, at),
    ...itemGaps(whole, written, accepted, at),
    ...unclearGaps(whole, written, accepted, at),
  ]
}

/** The maximum number of consecutive references to follow. A longer chain is treated as a cycle. */
const HOPS_MAX = 16

/**
 * Keywords that cannot be merged by overriding if they appear both next to a `$ref` and in its
 * target.
 */
const JOINT = ['properties', 'required', 'anyOf', 'oneOf']

/**
 * Resolves a local `$ref` and merges in its sibling keywords, which are assumed to be narrower. For
 * example, Zod writes `Cents.min(100)` as a reference to `Cents` with `minimum: 100` next to it.
 */
function resolved(root: JsonObject, shape: unknown, hops = 0): JsonObject | undefined {
  if (shape === true || shape === undefined) return {}
  if (!isObject(shape)) return undefined
  const { $ref: reference, ...beside } = shape
  if (typeof reference !== 'string') return shape
  const target = hops < HOPS_MAX ? referred(root, reference) : undefined
  const found = target === undefined ? undefined : resolved(root, target, hops + 1)
  if (found === undefined || JOINT.some((each) => each in found && each in beside)) return undefined
  return { ...found, ...beside }
}

function variantsOf({ anyOf, oneOf }: JsonObject): readonly unknown[] | undefined {
  if (Array.isArray(anyOf)) return anyOf
  return Array.isArray(oneOf) ? oneOf : undefined
}

/**
 * Splits a list of types into one schema per type, because each may match a different union
 * variant.
 */
function typesApart(shape: JsonObject): readonly JsonObject[] {
  const { type } = shape
  return Array.isArray(type) ? type.map((each: unknown) => ({ ...shape, type: each })) : [shape]
}

/** One matching variant is enough. If none matches, returns the mismatches of the closest one. */
function choiceGaps(
  whole: Comparison,
  written: JsonObject,
  choices: readonly unknown[],
  at: string,
): readonly Gap[] {
  const tried = choices.map((each) => gaps(whole, written, each, at))
  const [nearest] = tried.toSorted((a, b) => distance(a) - distance(b))
  return nearest ?? [unclear(at, 'an empty union')]
}

/** A variant with a different type or discriminator ranks below one with many small mismatches. */
function distance(all: readonly Gap[]): number {
  const isFar = all.some(({ kind }) => kind === 'type' || kind === 'value')
  return all.length + (isFar ? GAPS_MAX : 0)
}

const TYPES = ['null', 'boolean', 'object', 'array', 'number', 'string', 'integer'] as const

function typeGaps(written: JsonObject, accepted: JsonObject, at: string): readonly Gap[] {
  if (accepted['type'] === undefined) return []
  const takes = listed(accepted['type'])
  const gives = typesOf(written)
  const lost = gives.filter(
    (each) => !takes.includes(each) && !(each === 'integer' && takes.includes('number')),
  )
  if (lost.length === 0) return []
  const found = gives.length === TYPES.length ? 'anything' : gives.join(' or ')
  return [{ at, kind: 'type', detail: `${found}, not ${takes.join(' or ')}` }]
}

function typesOf(shape: JsonObject): readonly unknown[] {
  if (shape['type'] !== undefined) return listed(shape['type'])
  const values = valuesOf(shape)
  if (values === undefined) return TYPES
  return [...new Set(values.map(typeOfValue))]
}

function typeOfValue(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  return Number.isInteger(value) ? 'integer' : typeof value
}

function listed(type: unknown): readonly unknown[] {
  return Array.isArray(type) ? type : [type]
}

function valuesOf(shape: JsonObject): readonly unknown[] | undefined {
  if ('const' in shape) return [shape['const']]
  return Array.isArray(shape['enum']) ? shape['enum'] : undefined
}

function valueGaps(written: JsonObject, accepted: JsonObject, at: string): readonly Gap[] {
  const takes = valuesOf(accepted)
  if (takes === undefined) return []
  const gives = valuesOf(written)
  const known = takes.map((each) => JSON.stringify(each)).join(', ')
  if (gives === undefined) return [{ at, kind: 'value', detail: `values other than ${known}` }]
  const lost = gives.filter((each) => !takes.some((one) => sameJson(one, each)))
  return lost.map((each) => ({ at, kind: 'value', detail: JSON.stringify(each) }))
}

const LOWER = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems', 'minProperties']
const UPPER = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems', 'maxProperties']
const EQUAL = ['pattern', 'format', 'multipleOf', 'uniqueItems', 'contentEncoding']

/** Maps each inclusive bound to its exclusive counterpart, and the reverse. */
const TWINS: Readonly<Record<string, string>> = {
  minimum: 'exclusiveMinimum',
  exclusiveMinimum: 'minimum',
  maximum: 'exclusiveMaximum',
  exclusiveMaximum: 'maximum',
}

/** Compares bounds and formats. Enumerated values were already compared individually. */
function boundGaps(written: JsonObject, accepted: JsonObject, at: string): readonly Gap[] {
  const broken = [...LOWER, ...UPPER, ...EQUAL].filter((each) => !isKept(each, written, accepted))
  // Zod writes both a format and its equivalent pattern, so report only the format.
  const named = broken.includes('format') ? broken.filter((each) => each !== 'pattern') : broken
  return named.map((keyword) => {
    const word = [keyword, TWINS[keyword] ?? ''].find((each) => each in written) ?? keyword
    const was = JSON.stringify(written[word]) ?? 'none'
    const limit = JSON.stringify(accepted[keyword])
    const is = word === keyword ? limit : `${keyword} ${limit}`
    return { at, kind: 'bound', detail: `${word} ${was}, not ${is}` }
  })
}

/**
 * Returns true if the writer stays within one of the reader's bounds, whether its own bound is
 * inclusive or exclusive.
 */
function isKept(keyword: string, written: JsonObject, accepted: JsonObject): boolean {
  const [given, limit] = [written[keyword], accepted[keyword]]
  if (limit === undefined || sameJson(given, limit)) return true
  const sign = LOWER.includes(keyword) ? 1 : UPPER.includes(keyword) ? -1 : undefined
  if (typeof limit !== 'number' || sign === undefined) return false
  if (typeof given === 'number' && sign * given >= sign * limit) return true
  const twin = written[TWINS[keyword] ?? '']
  if (typeof twin !== 'number') return false
  if (keyword.startsWith('exclusive')) return sign * twin > sign * limit
  // For integers, an exclusive minimum of 0 equals an inclusive minimum of 1.
  const nearest = written['type'] === 'integer' ? Math.floor(sign * twin) + 1 : sign * twin
  return nearest >= sign * limit
}

function fieldGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  const gives = isObject(written['properties']) ? written['properties'] : {}
  const takes = isObject(accepted['properties']) ? accepted['properties'] : {}
  const always = listed(written['required'] ?? [])
  const needed = listed(accepted['required'] ?? []).map(String)
  const rest = accepted['additionalProperties']
  const missing = needed.filter((each) => !always.includes(each))
  return [
    ...missing.map((each): Gap => ({ at: under(at, each), kind: 'missing', detail: '' })),
    ...Object.entries(gives).flatMap(([name, shape]): readonly Gap[] => {
      const place = under(at, name)
      if (name in takes) return gaps(whole, shape, takes[name], place)
      return rest === undefined ? [] : gaps(whole, shape, rest, place)
    }),
    ...restGaps(whole, written, accepted, at),
  ]
}

/** Compares `additionalProperties`, which describes the values of a record. */
function restGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  const [gives, takes] = [written['additionalProperties'], accepted['additionalProperties']]
  if (!isObject(gives) || takes === undefined) return []
  return gaps(whole, gives, takes, under(at, '*'))
}

function itemGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  if (accepted['items'] === undefined || written['items'] === undefined) return []
  return gaps(whole, written['items'], accepted['items'], `${at}[]`)
}

const UNCOMPARED = [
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
function unclearGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  return UNCOMPARED.flatMap((keyword) => {
    const said = { [keyword]: written[keyword] }
    const references = referencesIn(said)
    // Under a negation, a referenced schema would have to be compatible in the opposite direction.
    const isTurned = references.length > 0 && /"(?:not|if)":/.test(JSON.stringify(said))
    if (isTurned || !sameJson(said, { [keyword]: accepted[keyword] }))
      return [unclear(at, `\`${keyword}\``)]
    const place = keyword === 'prefixItems' ? `${at}[]` : at
    return references.flatMap((each) => gaps(whole, each, each, place))
  })
}

function referencesIn(shape: unknown): readonly JsonObject[] {
  if (Array.isArray(shape)) return shape.flatMap(referencesIn)
  if (!isObject(shape)) return []
  if (typeof shape['$ref'] === 'string') return [shape]
  return Object.values(shape).flatMap(referencesIn)
}

function unclear(at: string, what: string): Gap {
  return { at, kind: 'unclear', detail: what }
}

function under(at: string, name: string): string {
  return at === '' ? name : `${at}.${name}`
}

/** Appends a path within a schema to the path of that schema. */
function joined(at: string, inner: string): string {
  return inner === '' || inner.startsWith('[]') ? at + inner : under(at, inner)
}
