/**
 * Formats and parses timestamps. These functions never read a clock, so they are deterministic.
 */

/** Formats a time as ISO 8601 in UTC, with milliseconds. */
export function formatTimestamp(wallMs: number): string {
  return new Date(wallMs).toISOString()
}

/** Converts milliseconds since the Unix epoch to a `Date`. */
export function toDate(wallMs: number): Date {
  return new Date(wallMs)
}

/**
 * Matches the preferred HTTP date format and the obsolete RFC 850 format (RFC 9110, section 5.6.7).
 */
const HTTP_DATE = /^[A-Z][a-z]{2,8}, \d\d[ -][A-Z][a-z]{2}[ -](?:\d\d){1,2} \d\d:\d\d:\d\d GMT$/

/** Matches the third format, that of C's `asctime`. It is in UTC too, but does not say so. */
const ASCTIME_DATE = /^[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d \d{4}$/

/**
 * Parses an HTTP date into milliseconds since the Unix epoch. Returns `undefined` if it is invalid.
 */
export function parseHttpDateMs(text: string): number | undefined {
  if (ASCTIME_DATE.test(text)) return parseDateMs(`${text} GMT`)
  return HTTP_DATE.test(text) ? parseDateMs(text) : undefined
}

/**
 * Parses an ISO 8601 timestamp into milliseconds since the Unix epoch. Returns `undefined` if it is
 * invalid.
 */
export function parseDateMs(text: string): number | undefined {
  const ms = Date.parse(text)
  return Number.isNaN(ms) ? undefined : ms
}

/** RFC 3339, and the six-digit years that `toISOString` writes outside the years 0 to 9999. */
const TIMESTAMP = /^((?:\d{4}|[+-]\d{6})-\d\d-(\d\d))T\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/

/** Parses a timestamp with a time zone into a `Date`. Returns `undefined` if it is invalid. */
export function parseTimestamp(text: string): Date | undefined {
  const [, day, dayOfMonth] = TIMESTAMP.exec(text) ?? []
  // `Date` would turn February 30 into March 2.
  if (day === undefined || new Date(`${day}T00:00:00Z`).getUTCDate() !== Number(dayOfMonth))
    return undefined
  const date = new Date(text)
  return Number.isNaN(date.getTime()) ? undefined : date
}
