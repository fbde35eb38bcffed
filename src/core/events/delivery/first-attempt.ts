/**
 * Gives each event from the outbox or from a broker one attempt, in order. Whatever that does not complete
 * moves to the work queue, so nothing that is slow or failing stays ahead of other keys.
 *
 * Invariants:
 *   event-is-sent-after-predecessor: An event is sent only after the previous one with its key is done, or behind it in
 *     the same batch.
 *   unfinished-events-are-a-suffix: The events that are neither done nor moved are the last ones of their keys.
 *   late-batches-never-start: No batch starts once the attempt has lasted for `BATCH_WAIT`, unless a broker
 *     acknowledges it.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Clock } from '../../base/world/world.ts'
import type { EventRelease } from '../outbox/waiting.ts'
import { hash, PARTITIONS } from '../outbox/partition.ts'
import type { StoredEvent } from '../outbox/stored-event.ts'
import { BATCH_SIZE_MAX } from '../../model/batch-subscription.ts'
import { BATCH_WAIT } from '../envelope/results.ts'
import { BATCH_BYTES_MAX, type EdgeSender } from './edge-sender.ts'

/** Controls the attempt. */
export interface AttemptOptions<Event> {
  readonly clock: Clock
  /** True for an event that goes to the queue without an attempt. The others with its key follow it. */
  readonly mustWait: (event: Event) => boolean
  /** Checked before each batch. */
  readonly shouldContinue: () => boolean
}

/** The events in their order. Those in neither list have met an outage, or were stopped by `shouldContinue`. */
export interface FirstAttempt<Event> {
  readonly done: readonly Event[]
  readonly waiting: readonly Event[]
  readonly endings: readonly EventRelease[]
}

/** Sends the events that may be sent. It never rejects. */
export async function attemptInOrder<Event extends StoredEvent>(
  sender: EdgeSender,
  events: readonly Event[],
  { clock, mustWait, shouldContinue }: AttemptOptions<Event>,
): Promise<FirstAttempt<Event>> {
  const deadline = Deadline.in(clock, BATCH_WAIT.ms)
  const stopped = new Set(
    events.filter((each) => mustWait(each) || sender.needsOwnRequest(each)).map(unitOf),
  )
  const [done, kept] = [new Set<Event>(), new Set<Event>()]
  const endings: EventRelease[] = []
  const sendLane = async (lane: readonly Event[]): Promise<void> => {
    for (let from = 0, to = 0; from < lane.length; from = to) {
      if (deadline.hasPassed() && !sender.isPublishing) return
      to = findBatchEnd(lane, from)
      const batch = lane.slice(from, to).filter((each) => !stopped.has(unitOf(each)))
      if (batch.length === 0) continue
      const maySend = shouldContinue() && !sender.backoff.isActive()
      const sent = maySend ? await sender.sendBatch(batch) : undefined
      if (sent === undefined || sent.isOutage) {
        for (const each of lane.slice(from)) kept.add(each)
        return
      }
      for (const each of sent.done) done.add(each)
      for (const each of batch) if (!done.has(each)) stopped.add(unitOf(each))
      endings.push(...sent.endings)
    }
  }
  const sendable = events.filter((each) => !stopped.has(unitOf(each)))
  // A broker has one queue for each partition, which the same hash selects.
  const count = sender.isPublishing
    ? PARTITIONS
    : Math.min(sender.instances, Math.ceil(sendable.length / sender.concurrency))
  const lanes = Map.groupBy(sendable, (each) => hash(each.key || each.id) % count)
  await Promise.all([...lanes.values()].map(sendLane))
  return {
    done: [...done],
    waiting: events.filter((each) => !done.has(each) && !kept.has(each)),
    endings,
  }
}

/** An event without a key waits for no other. */
function unitOf(event: StoredEvent): string | StoredEvent {
  return event.key || event
}

/** A batch has at least one event. */
function findBatchEnd(lane: readonly StoredEvent[], from: number): number {
  let bytes = 0
  const candidates = lane.slice(from, from + BATCH_SIZE_MAX)
  const excess = candidates.findIndex((each) => (bytes += each.bytes) > BATCH_BYTES_MAX)
  return from + (excess < 0 ? candidates.length : Math.max(1, excess))
}
