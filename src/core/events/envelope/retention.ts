/**
 * Rejects messages that are too old to deduplicate or that come from the future.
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
 * Invariant:
 *   expired-messages-never-run: A message that carries its emission time is not executed if its inbox row may have been
 *     deleted.
 */
import { getHybridClock, parseHlc } from '../../base/time/hlc.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { parseDateMs } from '../../base/world/timestamp.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Envelope } from './envelope.ts'
import { EVENT_RETENTION_MS } from '../../transaction/inbox-retention.ts'

/** The maximum difference between clocks. It is more than the hybrid logical clock accepts. */
const CLOCK_SKEW_MS_MAX = 120_000

/** The age up to which a consumer accepts an event. */
export const DELIVERABLE_MS: number = EVENT_RETENTION_MS - CLOCK_SKEW_MS_MAX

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
