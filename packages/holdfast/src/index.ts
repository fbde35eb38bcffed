/**
 * The main entry point of Holdfast, a framework in which every edge between services is a declared,
 * typed value.
 *
 * It exports the declarations that you write: contracts, edges, services and systems. They are
 * plain values, and importing them starts nothing. `holdfast/node` runs them, and
 * `holdfast-dev/sim` tests them with injected faults.
 */
export { HoldfastError, isHoldfastError } from './core/base/errors/error.ts'
export type { Code, Effect } from './core/base/errors/code.ts'
export type { AuthorizationRule, AuthorizationRules } from './services/model/authorization.ts'
export { type Principal, type PrincipalOf, requirePrincipal } from './core/model/principal.ts'
export {
  type CallerInput,
  type CallerOutput,
  command,
  type Command,
  contract,
  type Contract,
  type ContractOf,
  event,
  type Event,
  type HandlerInput,
  type HandlerOutput,
  type NamedOperation,
  query,
  type Query,
} from './calls/model/contract.ts'
export { compensation, type Compensation } from './calls/model/compensation.ts'
export { configuration } from './core/model/configuration.ts'
export {
  dependency,
  type Dependency,
  type Environment,
  replace,
  type Replacement,
  type Use,
} from './core/model/dependency.ts'
export { edge, type Edge, type EdgeOperation, type EdgeOptions } from './calls/model/edge.ts'
export { external, type ExternalService, system, type System } from './services/model/system.ts'
export { client, type ClientDeclaration } from './services/model/client.ts'
export { type Outcome, Refused } from './calls/model/outcome.ts'
export { StepFailed } from './core/model/workflows/step-failed.ts'
export {
  schedule,
  type Schedule,
  type ScheduleContext,
  type SchedulePrepareContext,
} from './core/model/schedules/schedule.ts'
export { service, type Service, type ServiceOptions } from './services/model/service.ts'
export {
  type DatabaseDeclaration,
  type DatabaseOptions,
  type HandlerExecutor,
  type Rows,
  sql,
  type SqlExecutor,
} from './core/model/executor.ts'
export {
  type EventContext,
  type EventPrepareContext,
  type ReceivedEvent,
  subscribe,
  type Subscription,
  type SubscriptionOptions,
} from './core/model/subscription.ts'
export { type BatchContext, subscribeBatch } from './core/model/batch-subscription.ts'
export { topic } from './extensions/kafka/declarations/topic.ts'
export { unchecked, type Unchecked } from './core/model/unchecked.ts'
export {
  type BasePrepareContext,
  type Call,
  type CallOptions,
  type CommandContext,
  type CompensationContext,
  type CompensationPrepareContext,
  type Handler,
  type PrepareContext,
  type QueryContext,
  type TransactionContext,
  withCalls,
  withPrepare,
} from './core/model/handler.ts'
export type { Freshness } from './calls/model/freshness.ts'
export type { Logger } from './core/model/logger.ts'
export type { TransactionOf } from './core/model/own-client.ts'
export type { Schema } from './core/model/schema.ts'
export type { TopicMessage } from './core/model/topic-message.ts'
export type {
  CancelWorkflowResult,
  StartedWorkflow,
  WorkflowClient,
  WorkflowFailure,
  WorkflowFilter,
  WorkflowReader,
  WorkflowSnapshot,
  WorkflowStatus,
  WorkflowWriter,
} from './core/model/workflows/workflow-client.ts'
export { on, workflow, type Workflow } from './core/model/workflows/workflow.ts'
export type { StepContext, WorkflowSteps } from './core/model/workflows/workflow-steps.ts'
export type { Stored } from './core/model/stored.ts'
export type {
  EnqueuedJob,
  EnqueueOptions,
  JobClient,
  JobFilter,
  JobProgress,
  JobReader,
  JobSnapshot,
  JobStatus,
  JobWriter,
  ScheduleSnapshot,
} from './core/model/jobs/job-client.ts'
export { job, type Job, type JobOptions } from './core/model/jobs/job.ts'
export type { JobContext } from './core/model/jobs/job-context.ts'
export type { AttemptEnding } from './core/model/attempt-ending.ts'
export type { ChangeReport, WorkCount, WorkPage } from './core/model/jobs/work-filter.ts'
export type { Duration } from './core/base/time/duration.ts'
