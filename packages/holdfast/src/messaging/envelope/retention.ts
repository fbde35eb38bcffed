/**
 * How old a message may be: as old as the memory of its consumer, and not from the future.
 *
 * Intuition: the inbox forgets, or it would grow for ever. Once the row of a message is gone, a late
 * duplicate of it looks new. So whatever is old enough to have been forgotten is refused.
 *
 * Why that is sound: a message is emitted at E by its producer's clock, and consumed at A by the
 * consumer's, whose clocks differ by at most the drift D: A ≥ E − D. Its row is kept until A + W. A
 * message that comes after that is older than W − D by the consumer's clock, and refused.
 *
 * A dead letter may be older when somebody decides about it, and all that waited behind it. But until then
 * it certainly had no effect, which is all that E is needed for: so its age counts from there (`since`).
 *
 * The inbox is gone through by place and not by age. What is kept for a week stands among what is kept for a
 * year, in places that are used again, and so no index over time tells where the old rows are.
 *
 * Invariants:
 *   G1. A message whose row may have been forgotten is not executed, if it says when it was emitted.
 *   G2. The row of an event is forgotten only after INBOX_MS, that of a key only after its command's `keep`, and that of
 *       a key of `once`, and what was decided about a dead letter, after a year.
 */
import { hybridOf, readStamp } from '../../time/index.ts'
import { HoldfastError } from '../../errors/index.ts'
import { type Contract, KEPT_MS_DEFAULT } from '../../model/index.ts'
import type { Database } from '../../db/index.ts'
import { momentOf } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import type { Envelope } from './envelope.ts'

/** How long the inbox remembers an event, in ms: longer than any outage that is not a catastrophe. */
const INBOX_MS = 7 * 86_400_000

/** By how much clocks may differ, in ms: more than the hybrid clock accepts. */
const DRIFT_MS = 120_000

/** Blocks of a stretch: 1 MB, with room for some 10,000 rows. */
const STRETCH_BLOCKS = 128

/**
 * Takes note of when the message was emitted.
 *
 * @throws HF_CLOCK_SKEW, HF_EVENT_EXPIRED (effect none)
 */
export function heed(
  { world }: Pick<Site, 'world'>,
  { edge, event, stamp, time, since = time }: Envelope,
): void {
  const stamped = stamp === undefined ? undefined : readStamp(stamp)
  if (stamped !== undefined) hybridOf(world.clock).receive(stamped)
  const emittedMs = momentOf(since)
  if (emittedMs === undefined) return
  const ageMs = world.clock.wallMs() - emittedMs
  if (ageMs <= INBOX_MS - DRIFT_MS) return
  throw new HoldfastError('HF_EVENT_EXPIRED', {
    edge,
    detail: `${event} is ${(ageMs / 86_400_000).toFixed(1)} days old, the limit is 7 days`,
  })
}

/** How many stretches the inbox has. */
export async function stretches(database: Database): Promise<number> {
  const { rows } = await database.query<{ blocks: number }>(
    `select (pg_relation_size('hf.inbox') / current_setting('block_size')::int)::int as blocks`,
  )
  return Math.ceil((rows[0]?.blocks ?? 0) / STRETCH_BLOCKS)
}

/**
 * Forgets what was done too long ago to come again, in one stretch of the inbox, and counts it. From
 * PostgreSQL 14 on, nothing else is read.
 */
export async function forget(
  database: Database,
  contract: Contract,
  stretch: number,
): Promise<number> {
  const memories = [
    { scope: 'event', keptMs: INBOX_MS },
    { scope: 'once', keptMs: KEPT_MS_DEFAULT },
    { scope: 'dead', keptMs: KEPT_MS_DEFAULT },
    ...memoriesOf(contract),
  ]
  const { rowCount } = await database.query(
    `delete from hf.inbox as done using unnest($1::text[], $2::float8[]) as kept(scope, ms)
     where done.ctid >= $3::tid and done.ctid < $4::tid
       and (done.scope = kept.scope or starts_with(done.scope, kept.scope || ':'))
       and done.at < clock_timestamp() - kept.ms * interval '1 millisecond'`,
    [
      memories.map(({ scope }) => scope),
      memories.map(({ keptMs }) => keptMs),
      `(${stretch * STRETCH_BLOCKS},0)`,
      `(${(stretch + 1) * STRETCH_BLOCKS},0)`,
    ],
  )
  return rowCount
}

/** How long the keys of each command are kept. */
function memoriesOf({
  '~contract': { name: owner, operations },
}: Contract): readonly { readonly scope: string; readonly keptMs: number }[] {
  return Object.values(operations).flatMap((each) =>
    each.kind === 'command' && each.keyed
      ? { scope: `call:${owner}.${each.name}`, keptMs: each.keptMs }
      : [],
  )
}
