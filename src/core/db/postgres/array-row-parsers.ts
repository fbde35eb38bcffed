/**
 * Value parsers for array-mode rows. They match those of `pg`, except for types that JavaScript
 * cannot represent exactly.
 *
 * A `Date` has no microseconds and interprets a `date` as local midnight, and a number has only 15
 * digits. Libraries that parse values themselves therefore receive the server's text for these
 * types. `pg` already returns a single `numeric` as text.
 */
import pg from 'pg'

/**
 * The OIDs of date, time, timestamp, timestamptz, interval and timetz, each followed by its array
 * type, and of numeric[].
 */
const TEXT_TYPE_OIDS: ReadonlySet<number> = new Set([
  1082, 1182, 1083, 1183, 1114, 1115, 1184, 1185, 1186, 1187, 1266, 1270, 1231,
])

/** Returns the parser for a column, given the OID of its type. */
export function getArrayRowParser(type: number): (text: string) => unknown {
  const parse: (text: string) => unknown = pg.types.getTypeParser(type, 'text')
  return TEXT_TYPE_OIDS.has(type) ? String : parse
}
