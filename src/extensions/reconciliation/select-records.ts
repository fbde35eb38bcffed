/**
 * The owner's side of a comparison: implements a records query with one SQL statement.
 *
 * Invariants:
 *   page-range-is-bounded: A request reads a bounded range of keys, however large the table is.
 *   pages-leave-no-gaps: The ranges of consecutive pages neither overlap nor leave a gap, and no page ends between two
 *     rows with the same key.
 *   incomparable-rows-fail-the-query: A row that cannot be compared fails the query. It is never left out.
 */
import { HoldfastError, InvalidTokenError } from '../../core/base/errors/error.ts'
import { isConversionError } from '../../core/db/sqlstate.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { ProjectionReader } from '../event-sourcing/declarations/projection.ts'
import {
  RECORD_LENGTH_MAX,
  type RecordsPage,
  type RecordsRequest,
} from './declarations/record-queries.ts'
import type { SqlExecutor } from '../../core/model/executor.ts'
import { HASH_SQL, PARTITION_SQL } from './digest.ts'

/** The rows that one request reads. */
const RANGE_ROWS = 50_000

/** The records that one request returns. Even at their longest, they fit in a response. */
const LISTED_MAX = 1_000

/** The part of a query's context that `selectRecords` uses. */
export interface RecordsContext {
  readonly input: RecordsRequest
  readonly projections: ProjectionReader
}

/** The rows after a key, up to and including another one. Null means no bound. */
interface KeyRange {
  readonly after: string | null
  readonly last: string | null
}

/** Runs a statement in which `records` are the rows of a range. Its own parameters start at `$2`. */
type QueryRange = <Row>(
  range: KeyRange,
  statement: string,
  params?: readonly unknown[],
) => Promise<readonly Row[]>

/**
 * Returns the handler of a `recordsQuery`. `statement` selects the records, as the columns `key` and
 * `value`. Both are compared as text and must not be null. The key needs an index, because the
 * records are read in ranges of 50,000 keys.
 *
 * In the statement, `$1` is the start of the comparison as a `timestamptz`. It is the same for both
 * sides, so that they can select the same period.
 *
 * To read a projection, pass a function that calls `projections.version` and returns the statement.
 *
 * The handler throws HF_HANDLER_FAILED if a key or value is null or too long (255 and 1,000
 * characters), or if the key is a row such as `(a, b)`.
 *
 * @experimental This API can change in any minor version.
 * @example
 * selectRecords(`select order_id as key, cents as value from orders where status = 'paid'`)
 */
export function selectRecords(
  statement: string | ((context: RecordsContext) => Promise<string>),
): (context: RecordsContext) => Promise<RecordsPage> {
  if (typeof statement !== 'function' && (typeof statement !== 'string' || statement.trim() === ''))
    throw invalidDeclaration('selectRecords', 'the argument must be a SELECT statement')
  const handler = async (context: RecordsContext): Promise<RecordsPage> => {
    const text = typeof statement === 'string' ? statement : await statement(context)
    const select = text.replace(/;\s*$/, '')
    const { asOf, after, partitions } = context.input
    // The statement is plain SQL whatever the service's SQL library is, so `tx` is of no use here.
    const queryRange = bindStatement(Reflect.get(context, '~executor'), select, asOf)
    // This statement reads no rows, so only `after` can fail a conversion.
    if (after !== null)
      await queryRange({ after, last: null }, 'select from records limit 0').catch((error) => {
        if (!isConversionError(error)) throw error
        throw new InvalidTokenError('`after` must be the `next` of the previous page')
      })
    const [end] = await queryRange<{ readonly last: string | null }>(
      { after, last: null },
      `select key::text as last from records order by key offset ${RANGE_ROWS - 1} limit 1`,
    )
    const range = { after, last: end?.last ?? null }
    return partitions === null ? digest(queryRange, range) : list(queryRange, range, partitions)
  }
  // `service` checks that a fixed statement reads no projection.
  return Object.assign(handler, { '~statement': statement })
}

function bindStatement(executor: SqlExecutor, select: string, asOf: string): QueryRange {
  return async <Row>({ after, last }: KeyRange, text: string, params: readonly unknown[] = []) => {
    const values = [asOf, ...params]
    // The bounds have no cast, so that they take the type of the key and can use its index.
    const conditions = [
      ...(after === null ? [] : [`key > $${values.push(after)}`]),
      ...(last === null ? [] : [`key <= $${values.push(last)}`]),
    ]
    const { rows } = await executor.query<Row>(
      `with holdfast_as_of as (select $1::timestamptz),
        records as not materialized (
          select key, value from (\n${select}\n) selected where ${conditions.join(' and ') || 'true'})
      ${text}`,
      values,
    )
    return rows
  }
}

const DIGESTS = `
  select ${PARTITION_SQL} as partition, count(*)::int as count, sum(${HASH_SQL})::text as sum,
    bool_and(value is not null and length(key::text) <= ${RECORD_LENGTH_MAX.key}
      and length(value::text) <= ${RECORD_LENGTH_MAX.value}) as "isValid",
    bool_or(pg_typeof(key) = 'record'::regtype) as "isKeyRow"
  from records group by 1 order by 1`

interface DigestRow {
  readonly partition: number
  readonly count: number
  readonly sum: string
  readonly isValid: boolean
  readonly isKeyRow: boolean
}

async function digest(queryRange: QueryRange, range: KeyRange): Promise<RecordsPage> {
  const rows = await queryRange<DigestRow>(range, DIGESTS)
  // PostgreSQL cannot parse the text of a row, which the second page would need as its bound.
  if (rows.some(({ isKeyRow }) => isKeyRow)) {
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: 'selectRecords: the key is a row of several columns',
      fix: "Select one expression, such as `tenant || '/' || id`, and create an index on it.",
    })
  }
  // No range contains a null key, so the first page looks for one among all rows (incomparable-rows-fail-the-query).
  const nullKeys =
    range.after === null
      ? await queryRange(
          { after: null, last: null },
          'select from records where key is null limit 1',
        )
      : []
  if (nullKeys.length > 0 || rows.some(({ isValid }) => !isValid)) {
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: `selectRecords: a key or value is null, or is longer than ${RECORD_LENGTH_MAX.key} or ${RECORD_LENGTH_MAX.value} characters`,
      fix: 'Leave the row out with WHERE, replace a null with coalesce(), or select the hash of a long value.',
    })
  }
  const digests = rows.map(({ partition, count, sum }) => [partition, count, sum] as const)
  return { digests, records: [], next: range.last }
}

/** `with ties` keeps the rows of the last key together (pages-leave-no-gaps). */
const LIST = `
  select key::text as "keyText", value::text as "valueText" from records
  where ${PARTITION_SQL} = any(string_to_array($2, ',')::int[])
  order by key fetch first ${LISTED_MAX} rows with ties`

async function list(
  queryRange: QueryRange,
  range: KeyRange,
  partitions: readonly number[],
): Promise<RecordsPage> {
  const rows = await queryRange<Record<'keyText' | 'valueText', string>>(range, LIST, [
    partitions.join(','),
  ])
  const records = rows.map(({ keyText, valueText }) => [keyText, valueText] as const)
  const next = records.length >= LISTED_MAX ? (records.at(-1)?.[0] ?? null) : range.last
  return { digests: [], records, next }
}
