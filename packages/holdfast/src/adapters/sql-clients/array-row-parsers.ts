/**
 * How the values of a row are read that is handed over as cells: as `pg` reads them, but for those that no value of
 * JavaScript can hold.
 *
 * A `Date` knows no microseconds and takes a `date` for midnight at the place of the reader, and a number has 15 digits.
 * So whoever parses by himself gets the words of the server. A single `numeric` is a text to `pg`, too.
 */
import pg from 'pg'

/** Date, time, timestamp, timestamptz, interval and timetz, each followed by its array; and that of numeric. */
const AS_SAID: ReadonlySet<number> = new Set([
  1082, 1182, 1083, 1183, 1114, 1115, 1184, 1185, 1186, 1187, 1266, 1270, 1231,
])

/** The parser of one column, by the object id of its type. */
export function cellParser(type: number): (text: string) => unknown {
  const parse: (text: string) => unknown = pg.types.getTypeParser(type, 'text')
  return AS_SAID.has(type) ? String : parse
}
