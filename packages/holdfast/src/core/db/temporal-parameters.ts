/**
 * Converts the `Temporal` values among the parameters of a statement, which a driver would send as JSON, with quotes.
 */
import { isTemporal, temporalTypeOf } from '../base/time/temporal.ts'

/** Returns a `Temporal` value as text that PostgreSQL reads, also in an array. Any other value stays as it is. */
export function convertTemporal(param: unknown): unknown {
  if (Array.isArray(param)) return param.map(convertTemporal)
  if (!isTemporal(param)) return param
  // PostgreSQL knows no annotations. The text before them has the date in the ISO calendar.
  const text = param.toJSON().replace(/\[.*/, '')
  // The text has the offset rounded to minutes, and zones had offsets with seconds until 1972.
  if (temporalTypeOf(param) === 'ZonedDateTime')
    return text.replace(/[+-]\d\d:\d\d$/, String(Reflect.get(param, 'offset')))
  if (temporalTypeOf(param) !== 'Duration' || !text.startsWith('-')) return text
  // An interval has a sign for each of its fields.
  return text.slice(1).replaceAll(/[\d.]+/g, '-$&')
}
