/**
 * The main entry point of Holdfast, a framework in which every edge between services is a declared,
 * typed value.
 *
 * It exports the declarations that you write: contracts, edges, services and systems. They are
 * plain values, and importing them starts nothing. `holdfast/node` runs them, and
 * `holdfast-dev/sim` tests them with injected faults.
 */
export { HoldfastError, isHoldfastError } from './base/errors/error.ts'
export type { Code, Effect } from './base/errors/code.ts'
export type { AuthorizationRule, AuthorizationRules } from './model/authorization.ts'
export { type Principal, type PrincipalOf, requirePrincipal } from './model/principal.ts'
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
} from './model/contract.ts'
export { compensation, type Compensation } from './model/compensation.ts'
export { configuration } from './model/configuration.ts'
export {
  dependency,
  type Dependency,
  type Environment,
  replace,
  type Replacement,
  type Use,
} from './model/dependency.ts'
export { edge, type Edge, type EdgeOperation, type EdgeOptions } from './model/edge.ts'
export { external, type ExternalService, system, type System } from './model/system.ts'
export { client, type ClientDeclaration } from './model/client.ts'
export { type Outcome, Refused } from './model/outcome.ts'
export { StepFailed } from './model/workflows/step-failed.ts'
export {
  schedule,
  type Schedule,
  type ScheduleContext,
  type SchedulePrepareContext,
} from './model/schedules/schedule.ts'
export { service, type Service, type ServiceOptions } from './model/service.ts'
export {
  type DatabaseDeclaration,
  type DatabaseOptions,
  type HandlerExecutor,
  type Rows,
  sql,
  type SqlExecutor,
} from './model/executor.ts'
export {
  type EventContext,
  type EventPrepareContext,
  type ReceivedEvent,
  subscribe,
  type Subscription,
  type SubscriptionOptions,
} from './model/subscription.ts'
export { type BatchContext, subscribeBatch } from './model/batch-subscription.ts'
export { topic } from './model/topic.ts'
export { unchecked, type Unchecked } from './model/unchecked.ts'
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
} from './model/handler.ts'
export type { Freshness } from './model/freshness.ts'
export type { Logger } from './model/logger.ts'
export type { TransactionOf } from './model/own-client.ts'
export type { Schema } from './model/schema.ts'
export type { TopicMessage } from './model/topic-message.ts'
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
} from './model/workflows/workflow-client.ts'
export { on, workflow, type Workflow } from './model/workflows/workflow.ts'
export type { StepContext, WorkflowSteps } from './model/workflows/workflow-steps.ts'
export type { Stored } from './model/stored.ts'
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
} from './model/jobs/job-client.ts'
export { job, type Job, type JobOptions } from './model/jobs/job.ts'
export type { JobContext } from './model/jobs/job-context.ts'
export type { AttemptEnding } from './model/attempt-ending.ts'
export type { ChangeReport, WorkCount, WorkPage } from './model/jobs/work-filter.ts'
export type { Duration } from './base/time/duration.ts'
