/**
 * Cursor pagination by key: a cursor holds the sort key of the last row of a page.
 *
 * A cursor is neither signed nor encrypted. It only says where to continue, so it is validated like
 * any other input, and the query's own conditions decide which rows the user may see.
 */

/** The values by which a row is sorted, in the order of `order by`. Together they must be unique. */
export type CursorKey = readonly (string | number | boolean)[]

/** One page of a list. */
export interface Page<Row> {
  readonly items: Row[]
  /** Continues after the last item, or is `null` on the last page. It is safe in a URL. */
  readonly nextCursor: string | null
}

/** Options for `readPage`. */
export interface PageOptions<Row> {
  /** The maximum number of items, from 1 to 10,000. */
  readonly limit: number
  /** Reads up to `count` rows that follow the request's cursor, sorted by their key. */
  readonly read: (count: number) => PromiseLike<readonly Row[]>
  /** Returns a row's key. Select a timestamp as text, because a `Date` loses its microseconds. */
  readonly keyOf: (row: Row) => CursorKey
}

const LIMIT_MAX = 10_000
const CURSOR_CHARS_MAX = 4_096

/**
 * Reads one page, and one more row to learn whether another page follows.
 *
 * @throws RangeError if `limit` is out of range, or the cursor would exceed 4,096 characters.
 * @throws TypeError if the next page could skip rows: the last key is also that of the next row, or
 *   has a value such as `null` or a `Date`.
 */
export async function readPage<Row>({ limit, read, keyOf }: PageOptions<Row>): Promise<Page<Row>> {
  if (!Number.isInteger(limit) || limit < 1 || limit > LIMIT_MAX)
    throw new RangeError(`limit must be an integer from 1 to ${LIMIT_MAX}, but is ${limit}`)
  const rows = await read(limit + 1)
  const items = rows.slice(0, limit)
  const [last, next] = rows.slice(limit - 1, limit + 1).map((row) => encodeCursor(keyOf(row)))
  if (last === undefined || next === undefined) return { items, nextCursor: null }
  if (last === next)
    throw new TypeError('two rows have the same key. Add a unique column to `keyOf` and `order by`')
  return { items, nextCursor: last }
}

/**
 * Returns the key in a cursor, or `null` if the text is not a cursor. Use it in the input's schema and
 * validate the result there, because a client can send any key. If the schema accepts a key that
 * PostgreSQL cannot convert, such as the year 0, a public route also responds with HF_INPUT_INVALID.
 *
 * @example
 * const cursor = z.string().transform(decodeCursor).pipe(z.tuple([z.int32()])).optional()
 */
export function decodeCursor(cursor: string): unknown {
  if (cursor.length > CURSOR_CHARS_MAX || !/^[\w-]+$/.test(cursor)) return null
  try {
    const key: unknown = JSON.parse(Buffer.from(cursor, 'base64url').toString())
    return isKey(key) ? key : null
  } catch {
    return null
  }
}

function encodeCursor(key: CursorKey): string {
  if (!isKey(key))
    throw new TypeError(
      'a key must be an array of strings, finite numbers and booleans. Select a timestamp as text, and sort only by columns that are not null',
    )
  const cursor = Buffer.from(JSON.stringify(key)).toString('base64url')
  if (cursor.length <= CURSOR_CHARS_MAX) return cursor
  throw new RangeError(`the cursor exceeds ${CURSOR_CHARS_MAX} characters. Sort by shorter values`)
}

function isKey(key: unknown): boolean {
  return Array.isArray(key) && key.every(isKeyValue)
}

function isKeyValue(value: unknown): boolean {
  // PostgreSQL would reject the statement for a NUL.
  if (typeof value === 'string') return !value.includes('\0')
  return typeof value === 'boolean' || Number.isFinite(value)
}
