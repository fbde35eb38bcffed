/**
 * Converts between timestamps and milliseconds in SQL.
 */

/** Converts a timestamp to milliseconds since the Unix epoch, in SQL. */
export const epochMs = (timestamp: string): string =>
  `floor(extract(epoch from ${timestamp}) * 1000)::float8`

/** The SQL for the time that lies a number of milliseconds ahead. */
export const inMs = (parameter: string): string =>
  `clock_timestamp() + ${parameter}::float8 * interval '1 millisecond'`

/** Converts milliseconds since the Unix epoch to a timestamp, in SQL. */
export const atMs = (ms: string): string => `to_timestamp(${ms}::float8 / 1000)`

/** Converts a time to the text of its microseconds since the Unix epoch. */
export const microsSql = (time: string): string =>
  `(extract(epoch from ${time}) * 1000000)::bigint::text`

/** The inverse of `microsSql`. */
export const timeSql = (micros: string): string =>
  `to_timestamp(0) + ${micros}::bigint * interval '1 microsecond'`
