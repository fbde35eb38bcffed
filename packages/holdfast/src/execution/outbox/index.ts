/**
 * The transactional outbox: writes events with the transaction that emits them, reads them for
 * the relay, and stores those that wait on the work queue.
 */
export { adjustBacklog, BacklogGauge, backlogOf } from './backlog.ts'
export { verifyNoCancelableEvents } from './cancelable-check.ts'
export { type Emitter, createEmitter, prepareEvent, UnstorableEventError } from './emit-buffer.ts'
export { LongTransactionMonitor } from './long-transaction-monitor.ts'
export { LowWatermarks, watermarksOf } from './low-watermark.ts'
export { OUTBOX_CHANNEL, selectNextDue } from './next-due.ts'
export {
  KEY_LENGTH_MAX,
  hash,
  type Partition,
  partitionOf,
  PARTITIONS,
  partitionsOf,
} from './partition.ts'
export { deleteAndFetch, deleteDelivered, findDueEdges, type OutboxRow } from './reader.ts'
export {
  heldParams,
  heldSql,
  IS_DELAYED,
  IS_RECENT,
  noWatermark,
  type WatermarkLookup,
} from './scan-bounds.ts'
export { type CapturedEvent, captureEvent, ApplicationOutbox } from './application-outbox.ts'
export { eventWork, selectUndelivered } from './simulator-sql.ts'
export type { OutboxHeaders, StoredEvent } from './stored-event.ts'
export {
  activateSubscriptions,
  type ActiveSubscription,
  declaredRoutes,
  isProducer,
  listSentContracts,
  readSubscriptions,
  retireSubscriptions,
  type Route,
  tryActivate,
  subtractRoutes,
} from './subscriptions.ts'
export {
  type ClaimedEvent,
  countWaiting,
  type EventRelease,
  enqueueReceived,
  findWaiting,
  hasKeySql,
  lockEdgesSql,
  moveToQueue,
  readyFirstEvents,
  settle,
  skipIdSql,
  takeAlong,
  WAITING_TABLE,
  withLockedRows,
} from './waiting.ts'
export { writeEvents, prepareOutboxWrite, buildSizeHeader, createEventId } from './writer.ts'
