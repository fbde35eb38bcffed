/**
 * Holdfast: every arrow between your services is a declared, typed value.
 *
 * This door holds what a user writes: contracts, edges, services, systems. They are plain values;
 * importing them starts nothing. `holdfast/node` runs them, `holdfast-dev/sim` breaks them.
 */
export {
  HoldfastError,
  isHoldfastError,
  type Code,
  type Effect,
  type ExternalResponse,
} from './errors/index.ts'
export type { Duration } from './time/index.ts'
export {
  after,
  command,
  contract,
  edge,
  event,
  foreign,
  query,
  Refused,
  service,
  sql,
  system,
  unchecked,
  when,
  whenBatch,
  type BatchContext,
  type BatchSubscriptionOptions,
  type Call,
  type Command,
  type Contract,
  type ContractOf,
  type Event,
  type Query,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type Edge,
  type EdgeOperation,
  type EmitOptions,
  type Foreign,
  type Outcome,
  type ReceivedEvent,
  type Rows,
  type Schema,
  type Service,
  type SqlExecutor,
  type System,
  type TransactionIsolation,
} from './model/index.ts'
