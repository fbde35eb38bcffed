/**
 * Estimates from the declarations how much work one instance of a consumer can do at once. The relay
 * uses it to keep every instance busy. The limit itself is enforced by the consumer, so a wrong
 * estimate during a rolling deploy affects only throughput.
 */
import { BATCH_SIZE_MAX, type EventEdge, type System } from '../../model/index.ts'
import { PARTITIONS } from '../../execution/outbox/index.ts'

/** The default depends on the consumer's pool, which the producer does not know. */
const ASSUMED_CONCURRENCY = 8

/** Keys are not spread evenly over the partitions, so each gets more than its part. */
const HEADROOM = 2

/** What the relay expects of one instance of an edge's consumer. */
export interface ConsumerCapacity {
  /** The number of keys of one partition that are in flight to an instance. */
  readonly keysPerLane: number
  /** The number of events above which a batch is worth dividing between instances. */
  readonly eventsPerInstance: number
  /** True if a handler calls other services, so that a large batch could exceed its timeout. */
  readonly hasPreparePhase: boolean
}

/** Returns the capacity of an edge's consumer. */
export function capacityOf({ services }: System, { source, target }: EventEdge): ConsumerCapacity {
  const all = services.find(({ name }) => name === target)?.subscriptions ?? []
  const subscriptions = all.filter(({ event }) => event.contract === source)
  const limits = subscriptions.map((each) => each.concurrency ?? ASSUMED_CONCURRENCY)
  const concurrency = limits.length === 0 ? ASSUMED_CONCURRENCY : Math.max(...limits)
  const batchSize = Math.max(1, ...subscriptions.map(({ maxBatchSize = 1 }) => maxBatchSize))
  return {
    keysPerLane: Math.ceil((HEADROOM * concurrency) / PARTITIONS),
    eventsPerInstance: Math.min(BATCH_SIZE_MAX, concurrency * batchSize),
    hasPreparePhase: subscriptions.some(({ handler }) => handler.prepare !== undefined),
  }
}
