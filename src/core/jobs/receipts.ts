/**
 * Keeps the receipts of a job or a run in its row, so that a caller that reads the row also reads its writes.
 *
 * A receipt names an event that a read-your-writes query may have to wait for (`calls/positions/receipts.ts`).
 *
 * Invariant: a receipt is stored with the transaction that emits its event, or before the call that returned it
 * resolves.
 */
import { currentContext } from '../telemetry/context.ts'
import { epochMs } from '../db/sql-times.ts'
import type { Statement } from '../db/connection.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { withShortLockWaits } from './lock-waits.ts'
import type { SaveReceipts } from '../runtime/calls.ts'

type JobKey = Readonly<Record<'name' | 'tenant' | 'id', string>>

/** How long after its event a receipt counts. */
export const RECEIPT_LIFETIME_MS: number = 15 * 60_000

/** Turns the column `receipt` into a placeholder for every reader. Its first 12 digits are its time. */
const PLACEHOLDER_SQL = `rpad(left(receipt, 12), 40, '0')`

/** The number of receipts that a row keeps. One placeholder stands for all older ones. */
export const RECEIPTS_MAX = 16

/** Adds the receipts $4 to the job with the name $1, the tenant $2 and the ID $3. */
const ADD_RECEIPTS = `
  update hf.job
  set receipts = array(
    select case when rank <= ${RECEIPTS_MAX} then receipt else ${PLACEHOLDER_SQL} end
    from (
      -- Number the stored and the new receipts, newest first. A receipt begins with its time.
      select receipt, row_number() over (order by receipt collate "C" desc) as rank
      from (select distinct unnest(receipts || $4::text[]) as receipt) as merged
    ) as ranked
    where rank <= ${RECEIPTS_MAX + 1}
  )
  where (name, tenant, id) = ($1, $2, $3::uuid)`

/** The receipts of a row that have not expired, separated by commas, or null. A receipt begins with its time. */
export const RECEIPTS_SQL: string = `(case when receipts is not null then (
  select string_agg(receipt, ',')
  from unnest(receipts) as receipt
  where receipt collate "C" > lpad(to_hex((${epochMs('now()')})::bigint - ${RECEIPT_LIFETIME_MS}), 12, '0')
) end)`

/** Gives the value of `RECEIPTS_SQL` to the caller of the current request. */
export function passReceiptsOn(receipts: string | null | undefined): void {
  if (receipts) currentContext()?.onReceipts?.(receipts.split(','))
}

/** Returns the statement that adds receipts to a row. It can be repeated. */
export function addReceipts({ name, tenant, id }: JobKey, receipts: readonly string[]): Statement {
  return { text: ADD_RECEIPTS, params: [name, tenant, id, receipts] }
}

/**
 * Returns the function that stores the receipts of an attempt's calls. `persist` repeats a write while the database is
 * down.
 */
export function savingReceipts(
  { runtime, claimed }: { readonly runtime: Runtime; readonly claimed: JobKey },
  persist: (write: () => Promise<unknown>) => Promise<unknown>,
): SaveReceipts {
  return (receipts) =>
    persist(() => withShortLockWaits(runtime.database).queryAll([addReceipts(claimed, receipts)]))
}
