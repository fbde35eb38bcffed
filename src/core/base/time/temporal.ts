/**
 * Recognizes the values of `Temporal`, and reads them from text.
 *
 * A value can come from another realm or from a polyfill, so it is recognized by its `Symbol.toStringTag`. The types
 * are structural for the same reason, and so that they compile without TypeScript's library for `Temporal`.
 */

/** The name of a class of `Temporal`. */
export type TemporalType =
  | 'Instant'
  | 'ZonedDateTime'
  | 'PlainDateTime'
  | 'PlainDate'
  | 'PlainYearMonth'
  | 'PlainMonthDay'
  | 'PlainTime'
  | 'Duration'

/** An instance of one of the named classes of `Temporal`. */
export interface TemporalValue<Type extends TemporalType = TemporalType> {
  readonly [Symbol.toStringTag]: `Temporal.${Type}`
  toJSON(): string
  toString(): string
}

const YEAR = String.raw`(?:\d{4}|[+-]\d{6})`
const DATE = String.raw`${YEAR}-\d\d-\d\d`
const TIME = String.raw`\d\d:\d\d(?::\d\d(?:\.\d+)?)?`
const OFFSET = String.raw`(?:Z|[+-]\d\d:\d\d)`
const ZONE = String.raw`\[[\w/:+.-]+\]`
const CALENDAR = String.raw`\[u-ca=[\w-]+\]`

/**
 * The text of each type (RFC 9557). `from` alone would accept more, and drop a part, such as the time of a `PlainDate`.
 * Stored marks depend on the order of the three types that can be a date with a calendar.
 */
const FORMS: readonly (readonly [TemporalType, RegExp])[] = [
  ['Instant', new RegExp(`^${DATE}T${TIME}${OFFSET}$`)],
  ['ZonedDateTime', new RegExp(`^${DATE}T${TIME}${OFFSET}?${ZONE}(?:${CALENDAR})?$`)],
  ['PlainDateTime', new RegExp(`^${DATE}T${TIME}(?:${CALENDAR})?$`)],
  ['PlainDate', new RegExp(`^${DATE}(?:${CALENDAR})?$`)],
  ['PlainYearMonth', new RegExp(`^(?:${YEAR}-\\d\\d|${DATE}${CALENDAR})$`)],
  ['PlainMonthDay', new RegExp(`^(?:\\d\\d-\\d\\d|${DATE}${CALENDAR})$`)],
  ['PlainTime', new RegExp(`^${TIME}$`)],
  ['Duration', /^-?P[\dT][\d.YMWDTHS]+$/],
]

/** The names of all classes. */
export const TEMPORAL_TYPES: readonly TemporalType[] = FORMS.map(([type]) => type)

const TYPES_BY_TAG = new Map<unknown, TemporalType>(
  TEMPORAL_TYPES.map((type) => [`Temporal.${type}`, type]),
)

/** Returns the class of a `Temporal` value, and `undefined` for any other value. */
export function temporalTypeOf(value: TemporalValue): TemporalType
export function temporalTypeOf(value: unknown): TemporalType | undefined
export function temporalTypeOf(value: unknown): TemporalType | undefined {
  if (typeof value !== 'object' || value === null || !(Symbol.toStringTag in value))
    return undefined
  return TYPES_BY_TAG.get(value[Symbol.toStringTag])
}

/** True for a value of any class of `Temporal`. */
export function isTemporal(value: unknown): value is TemporalValue {
  return temporalTypeOf(value) !== undefined
}

/** True if both are `Temporal` values with the same class, the same time, the same zone and the same calendar. */
export function isSameTemporal(one: unknown, other: unknown): boolean {
  if (!isTemporal(one) || !isTemporal(other)) return false
  return temporalTypeOf(one) === temporalTypeOf(other) && one.toJSON() === other.toJSON()
}

/** Returns the types whose values are written like this text. */
export function temporalTypesOfText(text: string): readonly TemporalType[] {
  return FORMS.filter(([, form]) => form.test(text)).map(([type]) => type)
}

/** A class of `Temporal`, or of a polyfill. */
export interface TemporalClass {
  from(text: string, options?: object): TemporalValue
}

/** Returns `undefined` unless the text is a valid value of the type. */
export function parseTemporal(
  type: TemporalType,
  text: string,
  temporalClass?: TemporalClass,
): TemporalValue | undefined {
  if (!temporalTypesOfText(text).includes(type)) return undefined
  const parse = (options?: object): TemporalValue | undefined => {
    try {
      const chosen: TemporalClass = temporalClass ?? Temporal[type]
      return chosen.from(text, options)
    } catch {
      return undefined
    }
  }
  // If the rules of a zone have changed since the text was written, its offset no longer fits. The exact time is kept.
  return parse() ?? (type === 'ZonedDateTime' ? parse({ offset: 'use' }) : undefined)
}
