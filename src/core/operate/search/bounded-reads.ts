/**
 * Helps the statements of this folder to read a bounded number of rows.
 */
import type { Database } from '../../db/database.ts'
import { queryAllByIndex } from '../../db/planner-settings.ts'
import { selectStoredNames } from '../../queue/orphans.ts'
import { type Bind, buildStatement } from './selection.ts'

const OPTIONS = { isAtomic: true, timeoutMs: 15_000 }

/** The rows that a lane supplies however many other lanes there are. */
const SHARE_MIN = 20

/** Runs a statement with index scans only, whatever the planner's statistics say. @throws HF_DB_* */
export async function selectRows<Row>(
  database: Database,
  write: (bind: Bind) => string,
  timeoutMs: number = OPTIONS.timeoutMs,
): Promise<Row[]> {
  const [result] = await queryAllByIndex(database, [buildStatement(write)], {
    ...OPTIONS,
    timeoutMs,
  })
  // The caller wrote the statement and specifies its row type.
  return (result?.rows ?? []) as Row[]
}

/** Selects the given name, or else each name in a table, as the column `name`. */
export const selectNames = (bind: Bind, name: string | undefined, table = 'job'): string =>
  name === undefined ? selectStoredNames(table) : `select ${bind(name)} collate "C" as name`

/**
 * Returns the column `share`, which divides a budget of rows equally among the lanes that a query selects. A lane is a
 * range of an index with one name. A busy name therefore cannot use up the rows of another.
 */
export const shareSql = (budget: number): string =>
  `greatest(${SHARE_MIN}, ${budget} / count(*) over ())::int as share`

/** A number of rows. If `isCapped`, the count has stopped at its bound, and there may be more. */
export interface BoundedCount {
  readonly count: number
  readonly isCapped: boolean
}

/** Adds counts, such as those of several shards. */
export function addCounts(counts: readonly BoundedCount[]): BoundedCount {
  return {
    count: counts.reduce((sum, { count }) => sum + count, 0),
    isCapped: counts.some(({ isCapped }) => isCapped),
  }
}
