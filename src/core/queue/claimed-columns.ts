/**
 * The form in which the database sends a claimed item: a JSON array, because the names would be most of an object.
 * It ends before the fields that have a usual value, if all of them have it.
 */
import { ATTEMPT_SQL } from './history.ts'
import type { ClaimedColumn, ClaimedItem, WorkTable } from './kind.ts'
import { memoize } from './memoize.ts'

/** What all items of one claim have in common. */
export type ClaimFacts = Pick<ClaimedItem, 'owner' | 'nowMs'>

const COLUMNS: Readonly<Record<Exclude<keyof ClaimedItem, keyof ClaimFacts>, ClaimedColumn>> = {
  name: 'name',
  tenant: 'tenant',
  id: 'id',
  account: 'account',
  key: 'key',
  bucket: ['bucket', -1],
  version: ['version', 1],
  failures: ['failures', 0],
  crashes: ['crashes', 0],
  errorCode: ['error_code', null],
  attempt: [ATTEMPT_SQL, 1],
  retriedMs: ['retried_ms', 0],
  waitedMs: `date_part('epoch', started_at - ready_at) * 1000`,
  retryingMs: [`date_part('epoch', started_at - retrying_since) * 1000`, null],
}

/**
 * The fields of a kind's items in the order of the array, and an item with the usual values to copy. V8 would turn an
 * object that gets this many fields one by one into a hash table, which takes several times the memory.
 */
const layoutOf = memoize(({ claimedColumns }: WorkTable) => {
  const fields = Object.entries({ ...COLUMNS, ...claimedColumns }).map(([name, column]) =>
    typeof column === 'string' ? { name, sql: column } : { name, sql: column[0], usual: column[1] },
  )
  const varying = fields.filter(({ usual }) => usual === undefined)
  const rare = fields.filter(({ usual }) => usual !== undefined)
  const usualValues = fields.map(({ name, usual = null }) => [name, usual])
  const blank = Object.fromEntries([...usualValues, ['owner', null], ['nowMs', null]])
  return { varying, rare, names: [...varying, ...rare].map(({ name }) => name), blank }
})

/** Returns the SQL for the array of a row. The column `ready_at` must say when its item became ready. */
export function claimedItemSql(kind: WorkTable): string {
  const { varying, rare } = layoutOf(kind)
  const arraySql = (fields: typeof rare): string =>
    `json_build_array(${fields.map(({ sql }) => sql).join(', ')})`
  const conditions = rare.map(({ sql, usual }) =>
    usual === null ? `(${sql}) is null` : `(${sql}) = ${usual}`,
  )
  return `case when ${conditions.join(' and ')} then ${arraySql(varying)} else ${arraySql([...varying, ...rare])} end`
}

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
    values.forEach((value, index) => {
      item[names[index] ?? ''] = value
    })
    // The columns of the kind determine its type of item.
    return item as Item
  }
}
