/**
 * The arrows between services: calls, which wait for an answer, and events, which do not.
 *
 * Read `call/outgoing.ts` and `call/incoming.ts` first: two lists that say all that happens to a call, in
 * order, with the reason for each place. The stages stand in `call/out` and `call/in`, and what both ends
 * must agree on in `call/wire`. Both ways end in `once.ts`, the one transaction in which an effect, the
 * events that it emits and its answer are committed together.
 *
 * From there an event goes through four folders: `event/outbox` keeps it, `event/relay` carries it, by a
 * `event/broker`, as a `event/message`; `event/receive.ts` takes it in, and `event/dead-letter.ts` has what
 * nobody could use.
 */
export { caller, standaloneCaller, type Permits } from './call/out/caller.ts'
export {
  explain,
  explainIncoming,
  type ExplainedNumber,
  type ExplainedStage,
} from './call/explain.ts'
export { readHint } from './call/wire/hint.ts'
export { incoming } from './call/incoming.ts'
export { outgoing } from './call/outgoing.ts'
export type { Server } from './call/in/server.ts'
export { server } from './service-server.ts'
export { type Router, router } from './call/in/route.ts'
export { ofOneRequest } from './call/out/one-request.ts'
export { wordOfStatus, type Thrown, type ThrownWord } from './call/wire/status.ts'
export {
  wrapped,
  type AttemptContext,
  type FunctionFor,
  type FunctionsOf,
  type Wrapped,
  type WrappedFunction,
  type WrapOptions,
} from './call/out/wrapped.ts'
export { header, readRetryAfterMs } from './call/wire/headers.ts'
export type { Broker, BrokerOf, Intake } from './event/broker/broker.ts'
export {
  deadCauses,
  deadDecisions,
  failingCauses,
  type FailureCause,
  listDead,
  redrive,
  showDead,
  skip,
  type Decided,
  type DeadFilter,
  type DeadLetter,
  type DeadLetterWhole,
  type Decision,
} from './event/dead-letter.ts'
export type { Message } from './event/message/message.ts'
export { skipStranded, strandedIn, type Stranded } from './event/outbox/stranded.ts'
export { partitionOf, PARTITIONS } from './event/outbox/partition.ts'
export { EVENTS_PATH } from './call/wire/headers.ts'
export { httpPush } from './event/broker/push.ts'
export type { Partition } from './event/outbox/queue.ts'
export { queuedBroker } from './event/broker/queued-broker.ts'
export type { Parcel, Queues, Taken } from './event/broker/queues.ts'
export {
  activateSubscriptions,
  type ActiveSubscription,
  declaredRoutes,
  readSubscriptions,
  retireSubscriptions,
  without,
} from './event/outbox/subscriptions.ts'
export type { RelayHealth } from './event/relay/progress.ts'
export { relay, type Relay } from './event/relay/relay.ts'
export {
  cancelIn,
  onceIn,
  outboxOf,
  type Emitted,
  type OnceResult,
  type Outbox,
} from './event/outbox/in-transaction.ts'
export { once, type Answer, type Effect } from './once.ts'
export type { PublicOptions, Site } from './site.ts'
export { Topology, type Located, type Lookup } from './topology.ts'
