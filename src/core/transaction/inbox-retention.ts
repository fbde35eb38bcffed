/**
 * Deletes the expired rows of the inbox, and measures it. `events/envelope/retention.ts` rejects the events whose rows
 * may be gone.
 *
 * Cleanup scans the inbox by physical block range rather than by age. Rows retained for a week are
 * mixed with rows retained for a year, and freed space is reused, so an index on time would not
 * locate the expired rows.
 *
 * Invariants:
 *   retention-follows-the-kind: An event's row is retained for EVENT_RETENTION_MS, and an idempotency key for its
 *     command's `retention`. The keys of `runOnce` and `respondOnce`, and the records of dead-letter decisions, are
 *     retained for a year.
 *   transient-keys-expire-early: A transient key (`core/transaction/inbox-id.ts`) is retained for
 *     TRANSIENT_RETENTION_MS at most.
 *   unknown-kinds-are-retained: A row of an unknown kind is retained, because it may be of a newer release's command.
 */
import { assert } from '../base/errors/assert.ts'
import type { EventGroup } from '../model/event.ts'
import { RETENTION_MS_DEFAULT } from '../model/limits.ts'
import { EVENT_AGE_MS_MAX } from '../model/subscription.ts'
import type { Executor } from '../db/connection.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import { inboxKind, KEY_ORIGINS } from './inbox-id.ts'

/** How long the inbox retains an event. It is longer than any outage short of a disaster. */
export const EVENT_RETENTION_MS: number = EVENT_AGE_MS_MAX

/** A call lasts a minute at most. The rest is for a request that a paused process delivers late. */
const TRANSIENT_RETENTION_MS = 86_400_000

/** The number of blocks in one cleanup range. That is 1 MB, or about 10,000 rows. */
const BLOCKS_PER_RANGE = 128

const BLOCKS_SQL = `(pg_relation_size('hf.inbox') / current_setting('block_size')::int)::int`

/** A row's retention, given `retentionsByKind` as $1. It is null for an unknown kind (unknown-kinds-are-retained). */
const RETENTION_SQL = `($1::jsonb -> kind::text)::float8 * interval '1 millisecond'`

/** Returns the number of block ranges in the inbox table. */
export async function countInboxRanges(database: Executor): Promise<number> {
  const { rows } = await database.query<{ blocks: number }>(`select ${BLOCKS_SQL} as blocks`, [])
  return Math.ceil((rows[0]?.blocks ?? 0) / BLOCKS_PER_RANGE)
}

/**
 * Deletes the expired rows in one block range of the inbox and returns their number. PostgreSQL 14
 * and later read only that range. Without a contract, the keys of commands are retained (unknown-kinds-are-retained).
 */
export async function purgeInboxRange(
  database: Executor,
  contract: EventGroup | undefined,
  range: number,
): Promise<number> {
  const { rowCount } = await database.query(
    `delete from hf.inbox where ctid >= $2::tid and ctid < $3::tid
       and case when created_at + ${RETENTION_SQL} < clock_timestamp() then ${isHeldSql()} end`,
    [retentionsByKind(contract), ...boundsOf(range)],
  )
  return rowCount
}

/**
 * Like `purgeInboxRange` without a contract, for a transaction of the application. It skips locked rows, so it neither
 * waits nor deadlocks.
 */
export async function purgeUnlockedInboxRange(executor: Executor, range: number): Promise<void> {
  await executor.query(
    `delete from hf.inbox
     where ctid = any(array(
       select ctid
       from hf.inbox
       where ctid >= $2::text::tid
         and ctid < $3::text::tid
         and case when created_at + ${RETENTION_SQL.replace('$1', '$1::text')} < clock_timestamp() then ${isHeldSql()} end
       for update skip locked
     ))`,
    [retentionsByKind(undefined), ...boundsOf(range)],
  )
}

/** Returns the first row ID of a range, and that of the next one. */
function boundsOf(range: number): readonly string[] {
  return [range, range + 1].map((each) => `(${each * BLOCKS_PER_RANGE},0)`)
}

/** Describes the inbox. The shares are estimated from a sample of its rows. */
export interface InboxUsage {
  /** The size of the table with its indexes. */
  readonly bytes: number
  readonly sampledRows: number
  /** The share of the rows that expired more than a day ago. */
  readonly overdueShare: number
  /** The time over which the rate was measured: a day, or less if the inbox is younger. */
  readonly rateMinutes: number
  /** The number of rows at which that rate would level off, relative to the current number. */
  readonly growthFactor: number
}

/** The number of blocks that `measureInbox` reads. */
const SAMPLE_BLOCKS = 2_000

/** Measures the inbox, reading a bounded part of it. */
export async function measureInbox(executor: Executor, contract: EventGroup): Promise<InboxUsage> {
  const { rows } = await executor.query<InboxUsage>(
    `with sample as (
       select now() - created_at as age, ${RETENTION_SQL} as retention from hf.inbox
       tablesample system (100.0 * ${SAMPLE_BLOCKS} / greatest(${SAMPLE_BLOCKS}, ${BLOCKS_SQL}))),
     rate as (select greatest(least(max(age), interval '1 day'), interval '1 second') as span from sample)
     select pg_total_relation_size('hf.inbox')::float8 as bytes, count(*)::int as "sampledRows",
       coalesce(avg((coalesce(age > retention + interval '1 day', false))::int), 0)::float8 as "overdueShare",
       coalesce(extract(epoch from max(span)) / 60, 0)::float8 as "rateMinutes",
       coalesce(avg(case when age <= span then extract(epoch from retention) / extract(epoch from span) else 0 end), 0)::float8
         as "growthFactor"
     from sample, rate`,
    [retentionsByKind(contract)],
  )
  const [usage] = rows
  assert(usage !== undefined, 'an aggregate returns one row')
  return usage
}

/** Returns the retentions in ms, as a JSON object. If two kinds are equal, the longer retention wins. */
function retentionsByKind(contract: EventGroup | undefined): string {
  const { name = '', operations = {} } = contract?.['~contract'] ?? {}
  const commands = Object.values(operations).filter((each) => each.kind === 'command')
  const retentions = [
    { kind: inboxKind('event'), ms: EVENT_RETENTION_MS },
    { kind: inboxKind('once'), ms: RETENTION_MS_DEFAULT },
    { kind: inboxKind('dead'), ms: RETENTION_MS_DEFAULT },
    ...commands
      .filter(({ keyed }) => keyed)
      .flatMap(({ name: command, retentionMs }) =>
        [undefined, ...KEY_ORIGINS].map((origin) => ({
          kind: inboxKind(`call:${name}.${command}`, origin),
          ms: origin === 'transient' ? Math.min(retentionMs, TRANSIENT_RETENTION_MS) : retentionMs,
        })),
      ),
  ].toSorted((one, other) => one.ms - other.ms)
  return JSON.stringify(Object.fromEntries(retentions.map(({ kind, ms }) => [kind, ms])))
}
