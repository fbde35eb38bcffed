/**
 * The transactional outbox: writes events with the transaction that emits them, and reads them for
 * the relay.
 */
export { adjustBacklog, BacklogGauge, backlogOf } from './backlog.ts'
export { purgeCancelable } from './cancellation.ts'
export {
  type Emitter,
  type OutboxChange,
  createEmitter,
  prepareEvent,
  UnstorableEventError,
} from './emit-buffer.ts'
export { LongTransactionMonitor } from './long-transaction-monitor.ts'
export { LowWatermarks, watermarksOf } from './low-watermark.ts'
export { notifyOnCommit, OUTBOX_CHANNEL, selectNextDue } from './next-due.ts'
export {
  KEY_LENGTH_MAX,
  type Partition,
  partitionOf,
  PARTITIONS,
  partitionsOf,
} from './partition.ts'
export {
  findDuePartitions,
  deleteAndFetch,
  type FailureUpdate,
  type OutboxHeaders,
  keyNotIn,
  recordFailures,
  type OutboxRow,
  deleteDelivered,
} from './reader.ts'
export { fetchRetries, findDueFlows, type Flow, flowOf } from './retries.ts'
export {
  heldParams,
  heldSql,
  IS_DELAYED,
  IS_PASSED,
  IS_RECENT,
  isInState,
  noWatermark,
  selectPending,
  SERVER_SQL,
  type WatermarkLookup,
} from './scan-bounds.ts'
export { delayedEventWork, SELECT_RETRY_TIMES, selectUndelivered } from './simulator-sql.ts'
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
  subtractRoutes,
} from './subscriptions.ts'
export { writeEvents, prepareOutboxWrite, buildSizeHeader, createEventId } from './writer.ts'
