/**
 * The declarations that users write: contracts, edges, services and systems. They are frozen data and do no I/O.
 */
export {
  BATCH_SIZE_MAX,
  type BatchContext,
  type BatchSubscriptionOptions,
  whenBatch,
} from './batch-subscription.ts'
export {
  type Acknowledgement,
  type BrokerPromises,
  type ContentMode,
  HTTP_PUSH,
} from './broker-guarantees.ts'
export {
  type AnswerIn,
  type AnswerOf,
  command,
  contract,
  type Contract,
  event,
  type Event,
  type InputIn,
  type InputTo,
  KEPT_MS_DEFAULT,
  type Named,
  type Operation,
  query,
  type Refusals,
} from './contract.ts'
export {
  type Attempts,
  type Callable,
  edge,
  type Edge,
  type EdgeOperation,
  edgeOperations,
} from './edge.ts'
export {
  type DatabaseDeclaration,
  type DatabaseOptions,
  type Rows,
  type RowShape,
  sql,
  type SqlExecutor,
  type TransactionIsolation,
} from './executor.ts'
export { deepFreeze } from './freeze.ts'
export {
  BACKOFF_BASE_MS,
  BACKOFF_CAP_MS,
  backoffMsMax,
  BREAKER_WINDOW_MS,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  DELIVERIES_MAX,
  DELIVERY_MS_MAX,
  FIRST_SHARE,
  INSIDE_MAX,
} from './limits.ts'
export { type Outcome, Refused } from './outcome.ts'
export type {
  BreakerOption,
  BreakerPolicy,
  Chooser,
  Concurrency,
  Criticality,
  EdgePolicy,
  HedgePolicy,
  ResolvedPolicy,
} from './policy.ts'
export { matchRoute, routeShape } from './route.ts'
export {
  describeIssues,
  type InputOf,
  type Issue,
  nothing,
  type Schema,
  type Verdict,
} from './schema.ts'
export {
  after,
  type AskContext,
  type Call,
  type CallOptions,
  type Emit,
  type EmitOptions,
  type Handler,
  type Quota,
  type ReceivedEvent,
  type Refusal,
  type Refuse,
  type ResultOf,
  service,
  type Service,
  type Subscription,
  when,
} from './service.ts'
export { type EventEdge, foreign, type Foreign, system, type System, systemIn } from './system.ts'
export { unchecked } from './unchecked.ts'
