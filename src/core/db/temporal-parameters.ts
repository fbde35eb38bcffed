/**
 * Converts the `Temporal` values among the parameters of a statement, which a driver would send as JSON, with quotes.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { isTemporal, temporalTypeOf } from '../base/time/temporal.ts'

/**
 * Returns a `Temporal` value as text that PostgreSQL reads, also in an array. Any other value stays as it is.
 *
 * @throws HF_USAGE (effect none) if the value has a time zone or a calendar. PostgreSQL reads neither, and a `text`
 *   column would lose it without an error.
 */
export function convertTemporal(param: unknown): unknown {
  if (Array.isArray(param)) return param.map(convertTemporal)
  if (!isTemporal(param)) return param
  const [type, text] = [temporalTypeOf(param), param.toJSON()]
  if (text.endsWith(']')) {
    const conversion = type === 'ZonedDateTime' ? 'toInstant()' : "withCalendar('iso8601')"
    throw new HoldfastError('HF_USAGE', {
      detail: `a parameter is a Temporal.${type} with a time zone or a calendar, which PostgreSQL's types cannot hold`,
      fix: `Pass value.${conversion} for a column of dates or times, or value.toString() for a text column.`,
    })
  }
  if (type !== 'Duration' || !text.startsWith('-')) return text
  // An interval has a sign for each of its fields.
  return text.slice(1).replaceAll(/[\d.]+/g, '-$&')
}
