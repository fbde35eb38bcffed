/**
 * Event delivery between services.
 *
 * The `relay` reads the outbox and sends each event, in an `envelope`, through a `broker` to the `consumer`.
 * Events that keep failing become `dead-letters`.
 */
export type { Broker, BrokerOf } from './broker/broker.ts'
export { httpPush } from './broker/http-push.ts'
export { queuedBroker } from './broker/queued-broker.ts'
export type { Parcel, Queues, Taken } from './broker/queues.ts'
export { receive } from './consumer/consumer.ts'
export {
  deadCauses,
  deadDecisions,
  type DeadFilter,
  type DeadLetterWhole,
  type Decision,
  failingCauses,
  type FailureCause,
  listDead,
  redrive,
  showDead,
  skip,
} from './dead-letters/dead-letters.ts'
export { skipStranded, type Stranded, strandedIn } from './dead-letters/orphaned.ts'
export type { RelayHealth } from './relay/progress.ts'
export { relay } from './relay/relay.ts'
