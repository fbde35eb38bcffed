/**
 * Event delivery between services.
 *
 * The `relay` reads the outbox and sends each event, in an `envelope`, through a `broker` to the
 * `consumer`. `delivery` gives it one attempt in order, and then puts it on the work queue. Events that
 * keep failing become `dead-letters`.
 */
export type { Broker, BrokerFactory } from './broker/broker.ts'
export { httpPush } from './broker/http-push.ts'
export { createQueuedBroker } from './broker/queued-broker.ts'
export type {
  BrokerMessage,
  Deliver,
  PulledQueues,
  Queues,
  ReceivedMessage,
} from './broker/queues.ts'
export { assertNoneWaits, replay, type ReplayedEvent, selectReplayed } from './broker/replay.ts'
export { receive } from './consumer/consumer.ts'
export {
  listDeadLetterCauses,
  listDecisions,
  countDeadLetters,
  type DeadLetter,
  type DeadLetterCount,
  type DeadLetterFilter,
  type DeadLetterDetails,
  type Decision,
  type DecisionRecord,
  listRetryCauses,
  type FailureCause,
  listDeadLetters,
  previewDeadLetters,
  redrive,
  getDeadLetterDetails,
  skip,
} from './dead-letters/dead-letters.ts'
export {
  purgeAuditStatement,
  purgeOrphanedEvents,
  type OrphanedEvents,
  findOrphanedEvents,
} from './dead-letters/orphaned.ts'
export { FailureStreaks, type RelayHealth, type RelayProblem } from './delivery/health.ts'
export { createRelay } from './relay/relay.ts'
export { defaultBrokerPrefix } from './broker/broker-prefix.ts'
export { withSendSpans } from './broker/traced-broker.ts'
export type { Relay } from './relay/relay.ts'
export { BATCH_MEDIA_TYPE, EVENT_MEDIA_TYPE, writeEnvelope } from './envelope/envelope.ts'
export {
  countInboxRanges,
  type InboxUsage,
  measureInbox,
  purgeUnlockedInboxRange,
} from './envelope/retention.ts'
export { assertTopicsHaveKafka, createBroker, withPublishing } from './broker/publishing.ts'
export type { Message } from './envelope/message.ts'
export { writeTopicEnvelope } from './envelope/topic-envelope.ts'
export { eventOrphans } from './relay/orphans.ts'
export { findPendingEvents } from './relay/pending.ts'
