/**
 * The transactional outbox: writes events with the transaction that emits them, and reads them for the relay.
 */
export { countOn, Gauge } from './backlog.ts'
export { type Emission, emitter, UnstorableEvent } from './emit-buffer.ts'
export { SnapshotWatch } from './long-transaction-monitor.ts'
export { LowWater } from './low-watermark.ts'
export { KEY_LENGTH_MAX, partitionOf, PARTITIONS } from './partition.ts'
export { byIndex } from './planner-settings.ts'
export {
  duePartitions,
  exchange,
  type Failure,
  isNoneOf,
  type Marks,
  type Partition,
  postpone,
  type Queued,
  remove,
} from './reader.ts'
export {
  ABANDONED_MS,
  activateSubscriptions,
  type ActiveSubscription,
  declaredRoutes,
  HEARTBEAT_MS,
  isProducer,
  readSubscriptions,
  retireSubscriptions,
  type Route,
  tryActivate,
  undeclaredFix,
  without,
} from './subscriptions.ts'
export { flush, type Head, prepare, sizeOf } from './writer.ts'
