/**
 * The ordered index scans that find the first timers, leases and turns of some queues.
 */
import { isOwnedSql } from '../db/bucket-fence.ts'
import { USE_TIMER_INDEX } from '../db/planner-hints.ts'
import type { DeclaredQueue, WorkTable } from './kind.ts'

/** Bounds the lines of one queue that a sweep finds. */
const LINES_MAX = 1_000

/** True for an item of a bucket that this shard owns. */
export const IS_OWNED: string = isOwnedSql()

/** Returns a `from` item with a row for each queue. The arguments are parameters that hold arrays. */
export const queuesSql = (names: string, versions: string): string =>
  `unnest(${names}::text[], ${versions}::int[]) as queues(wanted, declared_version)`

/** Returns the first argument of `queuesSql`. */
export const namesOf = (queues: readonly DeclaredQueue[]): string[] =>
  queues.map(({ name }) => name)

/** Returns its second argument. */
export const versionsOf = (queues: readonly DeclaredQueue[]): number[] =>
  queues.map(({ version }) => version)

/**
 * True for every timer, and for the lease of an item that this worker could run. The crash of a
 * newer item is counted by a worker that declares its version. Its timer is not left
 * to that worker, because every sweep would read it again.
 */
export const MAY_WAKE = `(status <> 'running' or version <= declared_version)`

/** Selects some timers. */
interface TimerScan {
  /** The result of `queuesSql`, which further `from` items can follow. */
  readonly from: string
  /** Returns the condition on the time, which is in `column`. */
  readonly isInRange: (column: string) => string
  /** The condition on an item that waits for nothing but its `wake_at`. */
  readonly condition: string
  /** It may end in a locking clause. @defaultValue 1 */
  readonly limit?: string
  /** @defaultValue the earliest first */
  readonly order?: 'desc'
}

/**
 * Returns a `from` item with the first timers and leases: up to `limit` for each name and status. Each pair is one
 * ordered scan of the `_timer` index. The timers of the items that wait for a quota are one more.
 */
export function timersSql({ table, hasQuotaLines }: TimerKind, scan: TimerScan): string {
  const { from, isInRange, condition, limit = '1', order = '' } = scan
  const firstSql = (column: string, selects: string): string => `
    lateral (
      select ctid as address, name, status, owner, ${column} as due_at
      from hf.${table} as item
      where name = wanted
        and ${selects}
        and ${isInRange(column)}
        and ${IS_OWNED}
      order by ${column} ${order}
      limit ${limit}
    ) as first`
  const inQuotaLines = `
    union all
    select first.*
    from ${from}, ${firstSql('timer_at', 'timer_at is not null')}`
  return `(
    select first.*
    from ${from},
      unnest(array['scheduled', 'blocked', 'running', 'parked']) as statuses(waiting),
      ${firstSql('wake_at', `status = waiting and ${USE_TIMER_INDEX} and ${condition}`)}
    ${hasQuotaLines === true ? inQuotaLines : ''}
  ) as timer`
}

/** What a scan must know about a kind of work. */
export type TimerKind = Pick<WorkTable, 'table' | 'hasQuotaLines'>

/** Returns a `from` list with the first turn that the worker could use in each line of `queues`. */
export function firstTurnsSql(table: string, queues: string): string {
  // The name of a line is that of its queue, which a space and more can follow. "!" is the character after the space.
  const nextLineSql = (condition: string): string => `
    select line, turn_at
    from hf.${table}_turn
    where ${condition}
      and list < wanted || '!'
      and version <= declared_version
    order by list, turn_at
    limit 1`
  return `
    ${queues},
    lateral (
      -- Each step finds the next line with one index lookup.
      with recursive found as (
        (${nextLineSql('list >= wanted')})
        union all
        select next.*
        from found, lateral (${nextLineSql('list > found.line')}) as next
      )
      select *
      from found
      limit ${LINES_MAX}
    ) as first`
}
