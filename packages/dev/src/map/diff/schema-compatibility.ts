/**
 * Whether everything that one shape allows is accepted by another.
 *
 * Intuition: a change is harmless if the reader accepts all that the writer may write. So the question
 * is never "what differs?" but "which value is written and not accepted?", field by field.
 *
 * Invariants:
 *   S1. Shapes that are the same have no gap.
 *   S2. What cannot be compared is a gap: nothing is called compatible in doubt. But a field that the
 *       written shape does not name is taken to be absent, or no field could ever be added.
 *   S3. At most `GAPS_MAX` gaps are found.
 *   S4. A shape that refers to itself fits if nothing but itself could be in its way. Whatever was found to
 *       fit on that ground is compared again if the ground is lost: a variant that is given up proves nothing
 *       for the next one.
 *   S5. The same words have no gap only if what they refer to has none.
 *
 * Source: JSON Schema 2020-12; containment is undecidable in general, so the keywords are listed.
 */
import { isObject, type JsonObject, referred, sameJson } from '../json-schema.ts'

/** One place at which a value may be written that is not accepted. */
export interface Gap {
  /** `lines[].quantity`; empty for the value as a whole. */
  readonly at: string
  readonly kind: 'missing' | 'unknown-field' | 'type' | 'value' | 'bound' | 'unclear'
  /** `string, not integer`, or `minimum 1`. */
  readonly detail: string
}

const GAPS_MAX = 50

/** The gaps between what is written and what is accepted; none if all is. */
export function schemaGaps(written: JsonObject, accepted: JsonObject): readonly Gap[] {
  if (sameJson(written, accepted)) return []
  const known = new Map<string, readonly Gap[]>()
  return gaps({ written, accepted, known }, written, accepted, '').slice(0, GAPS_MAX)
}

interface Comparison {
  readonly written: JsonObject
  readonly accepted: JsonObject
  /** The gaps of each pair behind a reference; none while it is being compared. */
  readonly known: Map<string, readonly Gap[]>
}

function gaps(
  whole: Comparison,
  fromWritten: unknown,
  fromAccepted: unknown,
  at: string,
): readonly Gap[] {
  // `false` allows nothing, as behind the last place of a closed tuple.
  if (fromWritten === false) return []
  if (fromAccepted === false) return [{ at, kind: 'unknown-field', detail: 'a value, not none' }]
  const written = resolved(whole.written, fromWritten)
  const accepted = resolved(whole.accepted, fromAccepted)
  if (written === undefined || accepted === undefined) return [unclear(at, 'a reference')]
  const isOwn = written === fromWritten && accepted === fromAccepted
  if (isOwn) return shapeGaps(whole, written, accepted, at)
  return sharedGaps(whole, written, accepted).map((gap) => ({ ...gap, at: joined(at, gap.at) }))
}

/** The gaps of a pair that is referred to, which is compared once for all its places. */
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
  // What fitted since then may have done so only because this pair seemed to.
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

/** References in a row that are followed; more of them go round in a circle. */
const HOPS_MAX = 16

/** What a reference leads to and what stands beside it both hold. Of these, neither can stand for the other. */
const JOINT = ['properties', 'required', 'anyOf', 'oneOf']

/**
 * The shape behind a `$ref` into its own document, with what stands beside it. That is narrower, keyword by
 * keyword: zod writes `Cents.min(100)` as a reference to `Cents` beside `minimum: 100`.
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

/** A list of types is a list of variants, each of which may fit another choice. */
function typesApart(shape: JsonObject): readonly JsonObject[] {
  const { type } = shape
  return Array.isArray(type) ? type.map((each: unknown) => ({ ...shape, type: each })) : [shape]
}

/** One accepting variant is enough; with several that do not, the nearest one says why. */
function choiceGaps(
  whole: Comparison,
  written: JsonObject,
  choices: readonly unknown[],
  at: string,
): readonly Gap[] {
  const tried = choices.map((each) => gaps(whole, written, each, at))
  const [nearest] = tried.toSorted((a, b) => distance(a) - distance(b))
  return nearest ?? [unclear(at, 'no variant')]
}

/** A variant of another type, or with another tag, is farther away than one with many small gaps. */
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
  if (gives === undefined) return [{ at, kind: 'value', detail: `other values than ${known}` }]
  const lost = gives.filter((each) => !takes.some((one) => sameJson(one, each)))
  return lost.map((each) => ({ at, kind: 'value', detail: JSON.stringify(each) }))
}

const LOWER = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems', 'minProperties']
const UPPER = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems', 'maxProperties']
const EQUAL = ['pattern', 'format', 'multipleOf', 'uniqueItems', 'contentEncoding']

/** The other word for the end of a range: one allows the number itself, the other does not. */
const TWINS: Readonly<Record<string, string>> = {
  minimum: 'exclusiveMinimum',
  exclusiveMinimum: 'minimum',
  maximum: 'exclusiveMaximum',
  exclusiveMaximum: 'maximum',
}

/** Values that are listed were compared one by one; bounds then say nothing more about old ones. */
function boundGaps(written: JsonObject, accepted: JsonObject, at: string): readonly Gap[] {
  const broken = [...LOWER, ...UPPER, ...EQUAL].filter((each) => !isKept(each, written, accepted))
  // A format says what its pattern says; zod writes both, and one word is enough for a person.
  const named = broken.includes('format') ? broken.filter((each) => each !== 'pattern') : broken
  return named.map((keyword) => {
    const word = [keyword, TWINS[keyword] ?? ''].find((each) => each in written) ?? keyword
    const was = JSON.stringify(written[word]) ?? 'none'
    const limit = JSON.stringify(accepted[keyword])
    const is = word === keyword ? limit : `${keyword} ${limit}`
    return { at, kind: 'bound', detail: `${word} ${was}, not ${is}` }
  })
}

/** True if all that is written is within a bound, whichever word it uses for its own. */
function isKept(keyword: string, written: JsonObject, accepted: JsonObject): boolean {
  const [given, limit] = [written[keyword], accepted[keyword]]
  if (limit === undefined || sameJson(given, limit)) return true
  const sign = LOWER.includes(keyword) ? 1 : UPPER.includes(keyword) ? -1 : undefined
  if (typeof limit !== 'number' || sign === undefined) return false
  if (typeof given === 'number' && sign * given >= sign * limit) return true
  const twin = written[TWINS[keyword] ?? '']
  if (typeof twin !== 'number') return false
  if (keyword.startsWith('exclusive')) return sign * twin > sign * limit
  // The first integer above 0 is 1.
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

/** Records: what stands under any name. */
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

/** Keywords that are compared word by word, and by what their references lead to. */
function unclearGaps(
  whole: Comparison,
  written: JsonObject,
  accepted: JsonObject,
  at: string,
): readonly Gap[] {
  return UNCOMPARED.flatMap((keyword) => {
    const said = { [keyword]: written[keyword] }
    const references = referencesIn(said)
    // Below a negation, what is referred to would have to fit the other way round.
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

/** A place inside a shape, seen from where the shape stands. */
function joined(at: string, inner: string): string {
  return inner === '' || inner.startsWith('[]') ? at + inner : under(at, inner)
}
