/**
 * Runs one part of a scatter-gather query: one transaction for some buckets of one shard.
 */
import type { Database, Transaction, TransactionOptions } from '../../../core/db/database.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { bucketSql } from './bucket.ts'

/** Reads the rows for which the condition from `owned` holds. */
export type ScatterWork<T> = (tx: Transaction, owned: (column: string) => string) => Promise<T>

/** The result of the work, or the buckets that the shard does not own. */
export type ScatterResult<T> = { readonly value: T } | { readonly missing: readonly number[] }

// The buckets are passed as a setting with one digit each, so that the text of the application's
// statement never changes, and works under any role.
const ENTER = `
  select set_config('holdfast.buckets', $2, true), array(select unnest($1::int[])
    except select bucket from hf.shard_bucket where state = 'owned' order by 1) as missing`

const IDENTIFIER = String.raw`(?:[a-zA-Z_]\w*|"[^"]+")`
const COLUMN = new RegExp(String.raw`^${IDENTIFIER}(?:\.${IDENTIFIER}){0,2}$`)

/** Runs `work` if the shard owns all of `buckets` in the transaction's snapshot. */
export async function runOnBuckets<T>(
  database: Database,
  options: TransactionOptions,
  work: ScatterWork<T>,
  { sharding, buckets }: { readonly sharding: Sharding; readonly buckets: readonly number[] },
): Promise<ScatterResult<T>> {
  const digits = Array.from({ length: sharding.buckets }, () => 0)
  for (const bucket of buckets) digits[bucket] = 1
  const owned = (column: string): string => {
    if (COLUMN.test(column))
      return `(substr(current_setting('holdfast.buckets'), ${bucketSql(sharding, column)} + 1, 1) = '1')`
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: "`owned` needs the name of a column, such as 'customer_id' or 'c.customer_id'",
    })
  }
  return database.transaction({ ...options, readOnly: true, hasOneSnapshot: true }, async (tx) => {
    const { rows } = await tx.query<{ missing: number[] }>(ENTER, [buckets, digits.join('')])
    const missing = rows[0]?.missing ?? buckets
    return missing.length > 0 ? { missing } : { value: await work(tx, owned) }
  })
}
