/**
 * Schedules the handlers of one delivery: events with the same ordering key run in order, and
 * different keys run in parallel.
 *
 * The events are divided into stages that run one after another. A stage is either one batch for a
 * batch subscription, or a set of events whose handlers take one event each.
 *
 * Invariants:
 *   K1. An event starts only after every earlier event with its key has committed, unless both are
 *       in one batch, where they keep their order.
 *   K2. At most `CONCURRENCY_MAX` handlers of one delivery run at a time.
 *   K3. After a failure no further handler starts. The failure is thrown when the running handlers
 *       have ended.
 *   K4. In a sharded service, the events of a batch belong to one bucket.
 */
import type { Subscription } from '../../model/index.ts'

/**
 * An edge has four partitions, each with at most one delivery in flight, so an edge runs at most 16
 * handlers. That is also its limit when events are delivered one at a time
 * (`events/relay/send-batch.ts`).
 */
const CONCURRENCY_MAX = 4

/**
 * What the scheduler needs to know about an event. An empty key means that the event is unordered.
 */
export interface Schedulable {
  readonly envelope: { readonly key: string }
  readonly subscription: Pick<Subscription, 'maxBatchSize'>
  readonly placement?: { readonly bucket: number } | undefined
}

interface Stage<E extends Schedulable> {
  /**
   * The batch subscription that receives all of `events`, or `undefined` if each has its own
   * invocation.
   */
  readonly batch: E['subscription'] | undefined
  readonly events: E[]
}

/** Calls `invoke` once per handler invocation, with one event or with one batch. */
export async function runInKeyOrder<E extends Schedulable>(
  events: readonly E[],
  invoke: (events: readonly E[]) => Promise<void>,
): Promise<void> {
  for (const stage of planStages(events)) {
    await (stage.batch === undefined ? runByKey(stage.events, invoke) : invoke(stage.events))
  }
}

/**
 * Puts each event into the earliest stage that can take it without overtaking an event with the
 * same key.
 */
function planStages<E extends Schedulable>(events: readonly E[]): readonly Stage<E>[] {
  const stages: Stage<E>[] = []
  const lastStageByKey = new Map<string, number>()
  for (const event of events) {
    const { envelope, subscription } = event
    const { maxBatchSize } = subscription
    const batch = maxBatchSize === undefined ? undefined : subscription
    const earliest = lastStageByKey.get(envelope.key) ?? 0
    let index = stages.findIndex(
      (stage, position) =>
        position >= earliest &&
        stage.batch === batch &&
        (batch === undefined || stage.events[0]?.placement?.bucket === event.placement?.bucket) &&
        stage.events.length < (maxBatchSize ?? Infinity),
    )
    if (index < 0) index = stages.push({ batch, events: [] }) - 1
    stages[index]?.events.push(event)
    if (envelope.key !== '') lastStageByKey.set(envelope.key, index)
  }
  return stages
}

async function runByKey<E extends Schedulable>(
  events: readonly E[],
  invoke: (events: readonly E[]) => Promise<void>,
): Promise<void> {
  const byKey = Map.groupBy(events, ({ envelope }, index) => envelope.key || index)
  // All workers share this iterator, so each key goes to exactly one of them.
  const sequences = byKey.values()
  const errors: unknown[] = []
  const work = async (): Promise<void> => {
    for (const sequence of sequences) {
      for (const event of sequence) {
        if (errors.length > 0) return
        await invoke([event]).catch((error: unknown) => errors.push(error))
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(CONCURRENCY_MAX, byKey.size) }, work))
  if (errors.length > 0) throw errors[0]
}
