/**
 * Describes the tables of an engine or an extension. A database gets them only once a worker needs them.
 */
import type { FeatureTables, Migration } from '../db/migrations/migration.ts'
import type { DueWork, Heartbeat } from './background/stored-work.ts'

/** The tables of jobs, of workflows or of one extension. */
export interface TableSet {
  /** Names its rows in `hf.migration`, so it never changes. */
  readonly name: string
  /**
   * Numbered from 1. They follow the rules in docs/contributing/changes.md, and must not lock the tables of
   * the core or of other sets, which the previous release is writing.
   * Every table needs a primary key, by which a partial restore is recognized.
   */
  readonly migrations: readonly Migration[]
  /** The sets whose tables it needs too. They precede it in every list. */
  readonly requires?: readonly TableSet[]
  /** The tables with `BUCKET_COLUMN`, without their schema. Their rows move with their buckets. */
  readonly bucketTables?: readonly string[]
  /** Its other tables, which a move does not copy. */
  readonly shardTables?: readonly string[]
  /** The triggers that may stay enabled while a move inserts and deletes rows. */
  readonly moveSafeTriggers?: readonly string[]
  /** Runs when an operator announces a restore, if the tables exist. */
  readonly afterRestoreSql?: string
  /** Tells the simulator when the work in its tables is due. */
  readonly dueWork?: DueWork | readonly DueWork[]
  /** A timestamp that a live process keeps renewing. The simulator advances it when it skips time. */
  readonly heartbeat?: Heartbeat
}

/** Says for each set whether its tables are needed, directly or through another set. */
export function selectTables(
  all: readonly TableSet[],
  needed: readonly TableSet[],
): readonly FeatureTables[] {
  const used = new Set(needed)
  // A set's iterator also visits the elements that are added along the way.
  for (const { requires = [] } of used) for (const each of requires) used.add(each)
  return all.map((each) => ({
    name: each.name,
    migrations: each.migrations,
    isUsed: used.has(each),
  }))
}
