/**
 * A moment in writing. Formatting a given number reads no clock, so the result can be replayed.
 */

/** ISO 8601 in UTC with milliseconds, for people and for the wire. */
export function isoMoment(wallMs: number): string {
  return new Date(wallMs).toISOString()
}

/** The dates that HTTP has in use: the one to write, and its oldest brother (RFC 9110, 5.6.7). */
const HTTP_DATE = /^[A-Z][a-z]{2,8}, \d\d[ -][A-Z][a-z]{2}[ -](?:\d\d){1,2} \d\d:\d\d:\d\d GMT$/

/** Milliseconds since 1970 of a date as HTTP writes it; `undefined` if the text is none. */
export function momentOfHttp(text: string): number | undefined {
  return HTTP_DATE.test(text) ? momentOf(text) : undefined
}

/** Milliseconds since 1970 of a moment in ISO 8601; `undefined` if the text is none. */
export function momentOf(text: string): number | undefined {
  const ms = Date.parse(text)
  return Number.isNaN(ms) ? undefined : ms
}

/** RFC 3339, and the six-digit years that `toISOString` writes outside the years 0 to 9999. */
const TIMESTAMP = /^((?:\d{4}|[+-]\d{6})-\d\d-(\d\d))T\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/

/** The `Date` of a timestamp with a time zone, or `undefined` if the text is not a valid one. */
export function parseTimestamp(text: string): Date | undefined {
  const [, day, dayOfMonth] = TIMESTAMP.exec(text) ?? []
  // `Date` would turn February 30 into March 2.
  if (day === undefined || new Date(`${day}T00:00:00Z`).getUTCDate() !== Number(dayOfMonth))
    return undefined
  const date = new Date(text)
  return Number.isNaN(date.getTime()) ? undefined : date
}
