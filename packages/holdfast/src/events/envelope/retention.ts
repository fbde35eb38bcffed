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
 *   G1. A message that carries its emission time is not executed if its inbox row may have been
 *       deleted.
 *   G2. An event's row is retained for EVENT_RETENTION_MS, and an idempotency key for its command's
 *       `retention`. The keys of `runOnce` and the records of dead-letter decisions are retained
 *       for a year.
 */
import { getHybridClock, parseHlc } from '../../base/time/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import { type Contract, RETENTION_MS_DEFAULT } from '../../model/index.ts'
import { type Database, isHeldSql } from '../../db/index.ts'
import { parseDateMs } from '../../base/world/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Envelope } from './envelope.ts'

/** How long the inbox retains an event. It is longer than any outage short of a disaster. */
const EVENT_RETENTION_MS = 7 * 86_400_000

/** The maximum difference between clocks. It is more than the hybrid logical clock accepts. */
const CLOCK_SKEW_MS_MAX = 120_000

/** The number of blocks in one cleanup range. That is 1 MB, or about 10,000 rows. */
const BLOCKS_PER_RANGE = 128

/**
 * Merges the message's HLC timestamp into the local clock and rejects the message if it has
 * expired.
 *
 * @throws HF_CLOCK_SKEW, HF_EVENT_EXPIRED (effect none)
 */
export function checkEventAge(
  { world }: Pick<ServiceContext, 'world'>,
  { edge, event, hlc, time, ageFrom = time }: Envelope,
): void {
  const timestamp = hlc === undefined ? undefined : parseHlc(hlc)
  if (timestamp !== undefined) getHybridClock(world.clock).receive(timestamp)
  const emittedMs = parseDateMs(ageFrom)
  if (emittedMs === undefined) return
  const ageMs = world.clock.wallMs() - emittedMs
  if (ageMs <= EVENT_RETENTION_MS - CLOCK_SKEW_MS_MAX) return
  throw new HoldfastError('HF_EVENT_EXPIRED', {
    edge,
    detail: `${event} is ${(ageMs / 86_400_000).toFixed(1)} days old, the limit is 7 days`,
  })
}

/** Returns the number of block ranges in the inbox table. */
export async function countInboxRanges(database: Database): Promise<number> {
  const { rows } = await database.query<{ blocks: number }>(
    `select (pg_relation_size('hf.inbox') / current_setting('block_size')::int)::int as blocks`,
  )
  return Math.ceil((rows[0]?.blocks ?? 0) / BLOCKS_PER_RANGE)
}

/**
 * Deletes the expired rows in one block range of the inbox and returns their number. PostgreSQL 14
 * and later read only that range.
 */
export async function purgeInboxRange(
  database: Database,
  contract: Contract,
  range: number,
): Promise<number> {
  const retentions = [
    { scope: 'event', retentionMs: EVENT_RETENTION_MS },
    { scope: 'once', retentionMs: RETENTION_MS_DEFAULT },
    { scope: 'dead', retentionMs: RETENTION_MS_DEFAULT },
    ...listCommandRetentions(contract),
  ]
  const { rowCount } = await database.query(
    `delete from hf.inbox as done using unnest($1::text[], $2::float8[]) as kept(scope, ms)
     where done.ctid >= $3::tid and done.ctid < $4::tid
       and (done.scope = kept.scope or starts_with(done.scope, kept.scope || ':'))
       and case when done.created_at < clock_timestamp() - kept.ms * interval '1 millisecond'
         then ${isHeldSql()} end`,
    [
      retentions.map(({ scope }) => scope),
      retentions.map(({ retentionMs }) => retentionMs),
      `(${range * BLOCKS_PER_RANGE},0)`,
      `(${(range + 1) * BLOCKS_PER_RANGE},0)`,
    ],
  )
  return rowCount
}

/** Returns the retention of each command's idempotency keys. */
function listCommandRetentions({
  '~contract': { name: owner, operations },
}: Contract): readonly { readonly scope: string; readonly retentionMs: number }[] {
  return Object.values(operations).flatMap((each) =>
    each.kind === 'command' && each.keyed
      ? { scope: `call:${owner}.${each.name}`, retentionMs: each.retentionMs }
      : [],
  )
}
