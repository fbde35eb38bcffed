/**
 * Schedules the handlers of one delivery: events with the same ordering key run in order, and
 * different keys run in parallel.
 *
 * Invariants:
 *   event-waits-for-its-predecessors: An event starts only after every earlier event with its key has ended, unless
 *     both are in one batch, where they keep their order.
 *   delivery-concurrency-is-bounded: At most `concurrency` handlers of one delivery run at a time.
 *   one-bucket-per-batch: In a sharded service, the events of a batch belong to one bucket.
 */
import type { Subscription } from '../../model/subscription.ts'

/**
 * What the scheduler needs to know about an event. An empty key means that the event is unordered.
 */
export interface Schedulable {
  readonly envelope: { readonly key: string }
  readonly subscription: Pick<Subscription, 'maxBatchSize'>
  readonly placement?: { readonly bucket: number } | undefined
}

/** One call of a handler. It waits only for invocations with a lower position. */
interface Invocation<E> {
  readonly position: number
  readonly events: E[]
  /** The invocations that wait for this one, once for each key that they share. */
  readonly successors: Invocation<E>[]
  waitsFor: number
}

/** Calls `invoke` once per handler invocation, with one event or with one batch. `invoke` must not reject. */
export async function runInKeyOrder<E extends Schedulable>(
  events: readonly E[],
  concurrency: number,
  invoke: (events: readonly E[]) => Promise<void>,
): Promise<void> {
  const ready = planInvocations(events).filter(({ waitsFor }) => waitsFor === 0)
  const done = Promise.withResolvers<void>()
  let running = 0
  const run = async (invocation: Invocation<E>): Promise<void> => {
    running += 1
    await invoke(invocation.events)
    running -= 1
    for (const successor of invocation.successors) {
      successor.waitsFor -= 1
      // A long sequence of one key takes the longest, so it must not wait behind other keys.
      if (successor.waitsFor === 0) ready.unshift(successor)
    }
    startReady()
  }
  const startReady = (): void => {
    for (const each of ready.splice(0, concurrency - running)) void run(each)
    if (running === 0) done.resolve()
  }
  startReady()
  await done.promise
}

/**
 * Puts each event of a batch subscription into the earliest batch that can take it without
 * overtaking an event with the same key. Any other event has its own invocation.
 */
function planInvocations<E extends Schedulable>(events: readonly E[]): readonly Invocation<E>[] {
  const all: Invocation<E>[] = []
  const lastByKey = new Map<string, Invocation<E>>()
  for (const event of events) {
    const { envelope, subscription, placement } = event
    const { maxBatchSize = 1 } = subscription
    const previous = lastByKey.get(envelope.key)
    const canTake = ({ position, events: batch }: Invocation<E>): boolean =>
      position >= (previous?.position ?? 0) &&
      batch.length < maxBatchSize &&
      batch[0]?.subscription === subscription &&
      batch[0].placement?.bucket === placement?.bucket
    let invocation = maxBatchSize > 1 ? all.find(canTake) : undefined
    if (invocation === undefined) {
      invocation = { position: all.length, events: [], successors: [], waitsFor: 0 }
      all.push(invocation)
    }
    invocation.events.push(event)
    if (previous !== undefined && previous !== invocation) {
      previous.successors.push(invocation)
      invocation.waitsFor += 1
    }
    if (envelope.key !== '') lastByKey.set(envelope.key, invocation)
  }
  return all
}
