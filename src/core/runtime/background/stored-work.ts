/**
 * Describes the work and the heartbeats that are stored in the framework's tables, for the simulator.
 *
 * The simulator skips the time during which a system only waits (ADR 0041). It cannot learn from a
 * worker's timers when that wait ends, because workers poll.
 */
import type { Work } from '../work.ts'

/** A table whose rows become due at a time on the database's clock. */
export interface DueWork<Declared = Pick<Work, 'name' | 'jobs'>> {
  /** The table. Databases that do not have it are not queried. */
  readonly table: string
  /**
   * Selects one row per group of timers that are due at about the same time, with these columns:
   *
   * - `name` (text): describes the group in reports. For recurring work, it must be unique.
   * - `due_at` (timestamptz): when the group's earliest timer is due. It is null for work that
   *   only an operator can resume, which is reported like a dead letter.
   * - `timers` (integer): the number of timers in the group.
   * - `detail` (text or null): what a report should add, such as the last error.
   * - `slot_at` (timestamptz, only for recurring work): the slot that `due_at` belongs to. They
   *   differ while a run is retried.
   *
   * These columns are optional:
   *
   * - `running_job` (uuid): the job's ID, if `due_at` is only the expiry of its lease.
   * - `is_fallback` (boolean): other work should wake this work before it is due.
   * - `is_awaited` (boolean): the work could run now, so the test kit's `settle` waits until it is due.
   * - `account` (text): the account whose overrides apply to the work.
   * - `is_endless` (boolean): the work may repeat forever by design, so a run can end while it waits.
   * - `parent` (text): the `name` of the work from which it inherits `is_endless`.
   * - `schedule` (jsonb): the `name`, `cron` and `timeZone` of a schedule, and `mayDrop` if it drops missed slots.
   *
   * The result is cached until the next commit, so the query must not read the clock. `declared` is
   * the work of the latest release.
   */
  query(
    declared: readonly Declared[],
    database: { readonly service: string; readonly shards: number },
  ): string
  /**
   * Set for work that recurs forever, which never keeps a run alive. `stop` is a statement after
   * which none of it becomes due again. Without it, a run ends only after every timer has fired.
   */
  readonly recurring?: { readonly stop: string }
  /** A statement that makes the work due now if its last error matches the pattern `$1`. */
  readonly retry?: string
}

/** A timestamp that a running process advances every few seconds. */
export interface Heartbeat {
  readonly table: string
  /** A SQL expression of type `text` that identifies a row. */
  readonly key: string
  readonly column: string
}

/** The heartbeats in the core's tables. */
export const CORE_HEARTBEATS: readonly Heartbeat[] = [
  { table: 'hf.lease', key: 'name', column: 'expires_at' },
  { table: 'hf.subscription', key: `concat(edge, ' ', event)`, column: 'declared_at' },
]
