/**
 * What an idle relay needs to notice new rows: a query for the next due row, and a channel.
 */
import { isOwnedSql } from '../../db/bucket-fence.ts'
import type { Partition } from './partition.ts'
import { heldParams, heldSql, IS_DELAYED, IS_READY, type WatermarkLookup } from './scan-bounds.ts'

/**
 * How far ahead the query looks for delayed events. Without a bound, it would have to pass the index entries
 * of all canceled events. A later query finds the events beyond the bound.
 */
const HORIZON = `now() + interval '1 minute'`

/**
 * Returns a SQL expression for the time at which the first row of these partitions is due. It runs
 * without the relay's planner settings, so each subquery is ordered to make it use its index.
 */
export function selectNextDue(
  partitions: readonly Partition[],
  watermarkOf: WatermarkLookup,
  bind: (value: unknown) => string,
): string {
  const rows = `hf.outbox where ${isOwnedSql()}`
  return `(
    select min(least(
      (
        select now()
        from ${rows}
          and ${IS_READY}
        order by seq
        limit 1
      ),
      (
        select due_at
        from ${rows}
          and ${IS_DELAYED}
          and due_at < ${HORIZON}
        order by due_at
        limit 1
      )
    ))
    from ${heldSql(heldParams(partitions, watermarkOf).map((each) => bind(each)))}
  )`
}
