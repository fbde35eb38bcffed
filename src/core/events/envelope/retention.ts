/**
 * Enforces inbox retention: deletes expired inbox rows, and rejects messages that are too old to
 * deduplicate or that come from the future.
 *
 * Inbox rows must expire, or the table would grow forever. Once a message's row is gone, a late
 * duplicate looks new, so any message old enough to have lost its row is rejected.
 *
 * This is safe for the following reason. A message is emitted at time E by the producer's clock and
 * consumed at time A by the consumer's. The clocks differ by at most D, so A ≥ E − D. With
 * retention W, the row exists until A + W. A duplicate that arrives after that is older than W − D
 * by the consumer's clock and is rejected.
 *
 * A dead letter, and the messages behind it, may be older than that when an operator releases them.
 * The argument only requires that the message had no effect before E, so their age counts from the
 * release instead (`ageFrom`).
 *
 * Cleanup scans the inbox by physical block range rather than by age. Rows retained for a week are
 * mixed with rows retained for a year, and freed space is reused, so an index on time would not
 * locate the expired rows.
 *
 * Invariants:
 *   expired-messages-never-run: A message that carries its emission time is not executed if its inbox row may have been
 *     deleted.
 *   retention-follows-the-kind: An event's row is retained for EVENT_RETENTION_MS, and an idempotency key for its
 *     command's `retention`. The keys of `runOnce` and `respondOnce`, and the records of dead-letter decisions, are
 *     retained for a year.
 *   transient-keys-expire-early: A transient key (`core/transaction/inbox-id.ts`) is retained for
 *     TRANSIENT_RETENTION_MS at most.
 *   unknown-kinds-are-retained: A row of an unknown kind is retained, because it may be of a newer release's command.
 */
import { getHybridClock, parseHlc } from '../../base/time/hlc.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { EventGroup } from '../../model/event.ts'
import { RETENTION_MS_DEFAULT } from '../../model/limits.ts'
import { EVENT_AGE_MS_MAX } from '../../model/subscription.ts'
import type { Executor } from '../../db/connection.ts'
import { isHeldSql } from '../../db/bucket-fence.ts'
import { parseDateMs } from '../../base/world/timestamp.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { inboxKind, KEY_ORIGINS } from '../../transaction/inbox-id.ts'
import type { Envelope } from './envelope.ts'

/** How long the inbox retains an event. It is longer than any outage short of a disaster. */
const EVENT_RETENTION_MS = EVENT_AGE_MS_MAX

/** A call lasts a minute at most. The rest is for a request that a paused process delivers late. */
const TRANSIENT_RETENTION_MS = 86_400_000

/** The maximum difference between clocks. It is more than the hybrid logical clock accepts. */
const CLOCK_SKEW_MS_MAX = 120_000

/** The age up to which a consumer accepts an event. */
export const DELIVERABLE_MS: number = EVENT_RETENTION_MS - CLOCK_SKEW_MS_MAX

/** The number of blocks in one cleanup range. That is 1 MB, or about 10,000 rows. */
const BLOCKS_PER_RANGE = 128

const BLOCKS_SQL = `(pg_relation_size('hf.inbox') / current_setting('block_size')::int)::int`

/** A row's retention, given `retentionsByKind` as $1. It is null for an unknown kind (unknown-kinds-are-retained). */
const RETENTION_SQL = `($1::jsonb -> kind::text)::float8 * interval '1 millisecond'`

/**
 * Merges the message's HLC timestamp into the local clock and rejects the message if it has
 * expired.
 *
 * @throws HF_CLOCK_SKEW, HF_EVENT_EXPIRED (effect none)
 */
export function checkEventAge(
  { world }: Pick<Runtime, 'world'>,
  { edge, event, hlc, time, ageFrom = time }: Envelope,
): void {
  const timestamp = hlc === undefined ? undefined : parseHlc(hlc)
  if (timestamp !== undefined) getHybridClock(world.clock).receive(timestamp)
  const emittedMs = parseDateMs(ageFrom)
  if (emittedMs === undefined) return
  const ageMs = world.clock.wallMs() - emittedMs
  if (ageMs <= DELIVERABLE_MS) return
  throw new HoldfastError('HF_EVENT_EXPIRED', {
    edge,
    detail: `${event} is ${(ageMs / 86_400_000).toFixed(1)} days old, the limit is 7 days`,
  })
}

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
