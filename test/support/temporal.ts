/**
 * `Temporal` values for tests. `assert.deepEqual` takes any two values of one class for equal, so compare the results
 * of `showTemporal`.
 */
const day = Temporal.PlainDate.from('2027-03-01')
const hebrewDay = day.withCalendar('hebrew')

/** Values of each class, with nanoseconds, zones, calendars and signs. */
export const TEMPORAL_VALUES = [
  Temporal.Instant.from('2027-03-01T10:00:00.123456789Z'),
  Temporal.Instant.from('-000001-03-01T10:00:00Z'),
  Temporal.ZonedDateTime.from('2027-10-31T02:30:00.000000001+01:00[Europe/Paris][u-ca=japanese]'),
  Temporal.ZonedDateTime.from('1900-01-01T00:00[Europe/Paris]'),
  Temporal.ZonedDateTime.from('2027-03-01T10:00[-03:30]'),
  Temporal.ZonedDateTime.from('2027-03-01T10:00[Etc/GMT+5]'),
  day,
  hebrewDay,
  hebrewDay.toPlainDateTime('10:00:00.000000001'),
  day.toPlainYearMonth(),
  hebrewDay.toPlainYearMonth(),
  day.toPlainMonthDay(),
  hebrewDay.toPlainMonthDay(),
  Temporal.PlainTime.from('23:59:59.999999999'),
  Temporal.Duration.from('P1Y2M3W4DT5H6M7.000000008S'),
  Temporal.Duration.from('-PT90M'),
  Temporal.Duration.from('PT0S'),
] as const

/** Copies a value, with the class and the text of each `Temporal` value in its place. */
export function showTemporal(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(showTemporal)
  const tag = String(Reflect.get(value, Symbol.toStringTag))
  if (tag.startsWith('Temporal.')) return `${tag} ${JSON.stringify(value)}`
  if (Object.getPrototypeOf(value) !== Object.prototype) return value
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, showTemporal(each)]))
}
