/**
 * The form in which the database sends a claimed item: a JSON array, because the names would be most of an object.
 */
import { ATTEMPT_SQL } from './history.ts'
import type { ClaimedItem, WorkTable } from './kind.ts'
import { memoize } from './memoize.ts'

/** What all items of one claim have in common. */
export type ClaimFacts = Pick<ClaimedItem, 'owner' | 'nowMs'>

const COLUMNS: Readonly<Record<Exclude<keyof ClaimedItem, keyof ClaimFacts>, string>> = {
  name: 'name',
  tenant: 'tenant',
  id: 'id',
  account: 'account',
  key: 'key',
  bucket: 'bucket',
  version: 'version',
  failures: 'failures',
  crashes: 'crashes',
  errorCode: 'error_code',
  attempt: ATTEMPT_SQL,
  retriedMs: 'retried_ms',
  waitedMs: `date_part('epoch', started_at - ready_at) * 1000`,
  retryingMs: `date_part('epoch', started_at - retrying_since) * 1000`,
}

/** Returns the SQL for the array of a row. The column `ready_at` must say when its item became ready. */
export function claimedItemSql({ claimedColumns }: WorkTable): string {
  return `json_build_array(${Object.values({ ...COLUMNS, ...claimedColumns }).join(', ')})`
}

/**
 * The fields of a kind's items, and an item to copy. V8 would turn an object that gets this many fields one by one into
 * a hash table, which takes several times the memory.
 */
const layoutOf = memoize(({ claimedColumns }: WorkTable) => {
  const names = Object.keys({ ...COLUMNS, ...claimedColumns })
  const blank = Object.fromEntries([...names, 'owner', 'nowMs'].map((name) => [name, null]))
  return { names, blank }
})

/** Creates the item of one array. */
export type ItemReader<Item> = (values: readonly unknown[]) => Item

/** Converts the arrays of `claimedItemSql` to items. */
export function createItemReader<Item extends ClaimedItem>(
  kind: WorkTable,
  { owner, nowMs }: ClaimFacts,
): ItemReader<Item> {
  const { names, blank } = layoutOf(kind)
  const common = { ...blank, owner, nowMs }
  return (values) => {
    const item: Record<string, unknown> = { ...common }
    // Most values are null, as they are in the copy already.
    names.forEach((name, index) => {
      if (values[index] !== null) item[name] = values[index]
    })
    // The columns of the kind determine its type of item.
    return item as Item
  }
}
