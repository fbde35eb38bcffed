/**
 * `holdfast`: jobs, workflows, schedules, events and idempotent routes for an application on PostgreSQL.
 *
 * Declarations are plain values, and importing them starts nothing. `startWorker` runs them, and `connect` starts and
 * manages work from a process that runs none.
 */
export type { Code, Effect } from './core/base/errors/code.ts'
export { HoldfastError, isHoldfastError } from './core/base/errors/error.ts'
export type { Duration } from './core/base/time/duration.ts'
export type { EventWriter, Holdfast, HoldfastTransaction } from './core/client/client.ts'
export { connect, type ConnectedHoldfast, type ConnectOptions } from './core/client/connect.ts'
export type { DatabaseCredentials } from './core/db/postgres/credentials.ts'
export { deriveIdempotencyKey } from './core/jobs/idempotency-key.ts'
export type { WorkerSnapshot } from './core/metrics/snapshot.ts'
export type { AttemptEnding } from './core/model/attempt-ending.ts'
export { type BatchContext, subscribeBatch } from './core/model/batch-subscription.ts'
export { configuration } from './core/model/configuration.ts'
export {
  dependency,
  type Dependency,
  type Environment,
  replace,
  type Replacement,
  type Use,
} from './core/model/dependency.ts'
export {
  event,
  type Event,
  type EventGroup,
  events,
  type EventsOf,
  type NamedOperation,
} from './core/model/event.ts'
export type { HandlerExecutor, Rows, SqlExecutor } from './core/model/executor.ts'
export {
  type BasePrepareContext,
  type Handler,
  type TransactionContext,
  withPrepare,
} from './core/model/handler.ts'
export type {
  EnqueuedJob,
  EnqueueOptions,
  JobClient,
  JobFilter,
  JobReader,
  JobReference,
  JobSnapshot,
  JobStatus,
  JobWriter,
  ScheduleSnapshot,
} from './core/model/jobs/job-client.ts'
export type { JobProgress } from './core/model/jobs/work-filter.ts'
export type { JobBatchContext } from './core/model/jobs/job-batch.ts'
export type { JobContext } from './core/model/jobs/job-context.ts'
export { job, type Job, type JobOptions } from './core/model/jobs/job.ts'
export type {
  ChangeReport,
  Risk,
  TenantErasure,
  WorkCount,
  WorkPage,
} from './core/model/jobs/work-filter.ts'
export type { Logger } from './core/model/logger.ts'
export type { TransactionFunction, TransactionOf } from './core/model/own-client.ts'
export { quota } from './core/model/quota.ts'
export {
  schedule,
  type Schedule,
  type ScheduleContext,
  type SchedulePrepareContext,
} from './core/model/schedules/schedule.ts'
export type { Schema } from './core/model/schema.ts'
export type { Stored } from './core/model/stored.ts'
export {
  type EventContext,
  type EventPrepareContext,
  type ReceivedEvent,
  subscribe,
  type Subscription,
  type SubscriptionOptions,
} from './core/model/subscription.ts'
export { unchecked, type Unchecked } from './core/model/unchecked.ts'
export type { Quota } from './core/model/work-queue.ts'
export type { WatchEvent } from './core/model/watch.ts'
export { StepFailed } from './core/model/workflows/step-failed.ts'
export type {
  CancelWorkflowResult,
  StartedWorkflow,
  WorkflowClient,
  WorkflowFailure,
  WorkflowFilter,
  WorkflowReader,
  WorkflowReference,
  WorkflowSnapshot,
  WorkflowStatus,
  WorkflowWriter,
} from './core/model/workflows/workflow-client.ts'
export type { StepContext, WorkflowSteps } from './core/model/workflows/workflow-steps.ts'
export { on, workflow, type Workflow } from './core/model/workflows/workflow.ts'
export type { RespondOnceOptions } from './core/routes/respond-once.ts'
export type { RouteResponse } from './core/routes/route-response.ts'
export type { AroundHook, AttemptContext } from './core/telemetry/around.ts'
export type { FailedWork, TelemetryEvent, TelemetryListener } from './core/telemetry/events.ts'
export type { LogLevel, LogListener, LogRecord } from './core/telemetry/log.ts'
export type { ApplicationLogger } from './core/telemetry/process/application-log.ts'
export type { ErrorContext, ErrorListener } from './core/telemetry/process/error-hook.ts'
export type { InstrumentListeners } from './core/telemetry/process/instruments.ts'
export type {
  FinishedSpan,
  SpanAttributes,
  SpanKind,
  SpanLink,
  SpanListener,
} from './core/telemetry/span.ts'
export type { OnceResult } from './core/transaction/external-transaction.ts'
export type { Emitted } from './core/events/outbox/own-outbox.ts'
export {
  type ServerSentEventsOptions,
  toServerSentEvents,
} from './core/watch/server-sent-events.ts'
export { type RunningWorker, startWorker, type WorkerOptions } from './core/worker/start-worker.ts'
