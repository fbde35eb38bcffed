/**
 * The declarations that users write: contracts, edges, services and systems. They are frozen data
 * and do no I/O.
 */
export {
  type Authenticator,
  type AuthenticatorHost,
  type CredentialContext,
  readSetting,
  schemeName,
  type SecurityScheme,
  type Setting,
  type ToPrincipal,
  Unverified,
  type Verifier,
} from './authenticator.ts'
export { type ErrorBody, errorBody, type PublicError } from './error-body.ts'
export {
  type CursorKey,
  decodeCursor,
  type Page,
  type PageOptions,
  readPage,
} from './pagination.ts'
export type {
  AuthorizationContext,
  AuthorizationRule,
  AuthorizationRules,
} from './authorization.ts'
export { entryPointOf, type Tenancy, type WebhookPrincipalContext } from './tenancy.ts'
export {
  type AnyPrincipal,
  IDEMPOTENCY_SCOPES,
  type IdempotencyScope,
  type Principal,
  type PrincipalContext,
  type PrincipalOf,
  requirePrincipal,
} from './principal.ts'
export {
  BATCH_SIZE_MAX,
  type BatchContext,
  type BatchSubscriptionOptions,
  subscribeBatch,
} from './batch-subscription.ts'
export { type BrokerGuarantees, type ContentMode, HTTP_PUSH } from './broker-guarantees.ts'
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
  type EmitPayload,
  type NamedOperation,
  type Operation,
  query,
  type Query,
  type Refusals,
  RETENTION_MS_DEFAULT,
} from './contract.ts'
export { compensation, type Compensation } from './compensation.ts'
export { configuration, invalidConfiguration } from './configuration.ts'
export type { Criticality } from './criticality.ts'
export {
  dependency,
  type Dependency,
  type DependencyContext,
  type PgPool,
  type PgQuery,
  type PgResult,
  type PublicCalls,
  type DependencyOptions,
  type Environment,
  replace,
  type Replacement,
  type Use,
} from './dependency.ts'
export {
  type Attempts,
  type Callable,
  edge,
  type Edge,
  type EdgeOperation,
  edgeOperations,
  type EdgeOptions,
} from './edge.ts'
export {
  DATABASE_OPTIONS,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type Durability,
  type Rows,
  type RowMode,
  schemaNameOf,
  sql,
  type HandlerExecutor,
  type SqlExecutor,
  type TransactionIsolation,
} from './executor.ts'
export { deepFreeze } from './freeze.ts'
export {
  type BasePrepareContext,
  type Call,
  type CallOptions,
  type CommandContext,
  type CompensationContext,
  type CompensationPrepareContext,
  type TransactionContext,
  type Emit,
  type EmitOptions,
  type EventOptions,
  type Handler,
  type PrepareContext,
  type QueryContext,
  type Refusal,
  type Refuse,
  type ResultOf,
  type CallingQueryContext,
  withCalls,
  withPrepare,
  withUpload,
} from './handler.ts'
export {
  BACKOFF_BASE_MS,
  BACKOFF_CAP_MS,
  backoffMsMax,
  BREAKER_WINDOW_MS,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  AFTER_PREPARE_MS_MIN,
  DELIVERY_MS_MAX,
  FIRST_ATTEMPT_RATIO,
  REQUESTS_IN_FLIGHT_MAX,
} from './limits.ts'
export {
  assertCount,
  assertKnownOptions,
  assertOneOf,
  describeUnknownOption,
  invalidDeclaration,
  optionMs,
  waitOptionMs,
} from './options.ts'
export type {
  Objective,
  OperationObjectives,
  SubscriptionObjectives,
  TimeObjective,
} from './objective.ts'
export { type Outcome, Refused } from './outcome.ts'
export type {
  BreakerOption,
  BreakerPolicy,
  PolicySource,
  Concurrency,
  EdgePolicy,
  HedgePolicy,
  ResolvedPolicy,
} from './policy.ts'
export { firstAttemptLimitMs } from './policy.ts'
export { isPrefixRoute, matchRoute, methodsOf, routeShape } from './route.ts'
export {
  schedule,
  type Schedule,
  type ScheduleContext,
  type ScheduleOptions,
  type SchedulePrepareContext,
} from './schedules/schedule.ts'
export {
  formatTiming,
  parseTiming,
  resolveTiming,
  slotsOf,
  type Timing,
  TIMING_OPTIONS,
  type TimingOptions,
} from './schedules/timing.ts'
export { scheduleJobName } from './schedules/schedule-job.ts'
export {
  describeIssues,
  type InputOf,
  type Issue,
  voidSchema,
  type Schema,
  type SchemaResult,
} from './schema.ts'
export { type Quota, service, type Service, type ServiceOptions } from './service.ts'
export {
  type EventContext,
  type EventPrepareContext,
  type ReceivedEvent,
  subscribe,
  type Subscription,
  type SubscriptionOptions,
} from './subscription.ts'
export {
  type EventEdge,
  isOnEdge,
  producerOf,
  external,
  type ExternalService,
  listDirectTargets,
  system,
  type System,
  hasOutsideCallers,
} from './system.ts'
export {
  type DeclaredEvent,
  type NewEvent,
  type RecordedEvent,
  type SnapshotOptions,
  stream,
  type Stream,
  type StreamOptions,
} from './event-sourcing/stream.ts'
export type {
  StreamFeed,
  StreamHistory,
  StreamReader,
  StreamState,
  StreamWriter,
  VersionConflict,
} from './event-sourcing/stream-client.ts'
export {
  type HistoryEntry,
  type HistoryPage,
  type HistoryPosition,
  type HistoryQuery,
  type HistoryRequest,
  streamHistory,
  isHistoryQuery,
} from './event-sourcing/stream-history.ts'
export {
  follow,
  type Follower,
  type FollowerContext,
  type FollowerOptions,
} from './event-sourcing/follower.ts'
export type { Stored } from './stored.ts'
export { type Unchecked, unchecked } from './unchecked.ts'
export { client, type ClientDeclaration } from './client.ts'
export { listPermissions, type Permission } from './permissions.ts'
export {
  type Cors,
  type CorsOptions,
  type HttpApi,
  type HttpApiOptions,
  withBasePath,
} from './http-api.ts'
export type { CookieOptions, HttpResponse } from './http-response.ts'
export {
  HTTP_TOKEN,
  type VerifiedWebhook,
  type Webhook,
  type WebhookRequest,
  type WebhookScheme,
  type WebhookVerifier,
} from './http-route.ts'
export type { HttpRoute } from './contract.ts'
export {
  type EventSource,
  eventSourcesOf,
  on,
  stepGroupOf,
  type Workflow,
  workflow,
  type WorkflowOptions,
} from './workflows/workflow.ts'
export {
  type CancelWorkflowResult,
  type StartedWorkflow,
  type WorkflowFailure,
  type WorkflowClient,
  type WorkflowFilter,
  type WorkflowReader,
  type WorkflowReference,
  type WorkflowSnapshot,
  type WorkflowStatus,
  type WorkflowWaiter,
  type WorkflowWriter,
} from './workflows/workflow-client.ts'
export type { StepContext, WorkflowSteps } from './workflows/workflow-steps.ts'
export type { Upcasters } from './contract.ts'
export {
  leader,
  leaderOperation,
  resolveLeaderTtlMs,
  type FencedCall,
  type Leader,
  type LeaderContext,
  type LeaderEffect,
  type LeaderLease,
  type LeaderOptions,
  type LeaderPrepareContext,
  type LeaderRound,
} from './leaders/leader.ts'
export { keyScopeOf } from './key-scope.ts'
export type { Logger, LogMethod } from './logger.ts'
export {
  projection,
  type Projection,
  type ProjectionContext,
  type ProjectionId,
  projectionLabel,
  projectionOperation,
  type ProjectionOptions,
  type ProjectionReader,
} from './event-sourcing/projection.ts'
export {
  type Difference,
  DIFFERENCES_MAX,
  isDriftLimit,
  reconcile,
  type Reconciliation,
  type ReconciliationOptions,
  type RecordSource,
  type Repair,
  repairWith,
} from './reconciliation/reconciliation.ts'
export {
  type ComparedRecord,
  type PagedRecords,
  pagedRecords,
  type PagedRecordsOptions,
  RECORD_LENGTH_MAX,
  type RecordsPage,
  type RecordsQuery,
  recordsQuery,
  type RecordsRequest,
} from './reconciliation/record-queries.ts'
export {
  type ConsistencyLevel,
  type Freshness,
  freshnessesOf,
  hasReadYourWrites,
  levelOf,
  stalenessBoundMs,
} from './freshness.ts'
export {
  scatterGather,
  type ScatterContext,
  type ScatterGatherOptions,
} from './sharding/scatter-gather.ts'
export {
  findShardNamesProblem,
  sharded,
  type ShardedDatabase,
  type ShardKeyContext,
  type ShardKeys,
} from './sharding/sharding.ts'
export type {
  Sharding,
  ShardingOptions,
  ShardKey,
  ShardKeyFunction,
  ShardKeyType,
} from './sharding/sharding-options.ts'
export { type ExternalConventions, type FieldStyle, ROUTE_PARAMETER } from './external-route.ts'
export type {
  CredentialsContext,
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from './external-credentials.ts'
export type { OutputOf } from './schema.ts'
export type { ReplicaSnapshot } from './replicas/replica-snapshot.ts'
export type { ReconciliationStatus } from './reconciliation/reconciliation-status.ts'
export type { ShardRate } from './sharding/shard-rate.ts'
export type { ProjectionStatus } from './event-sourcing/projection-status.ts'
export type { RetryPolicy } from './retry-policy.ts'
export {
  type Job,
  job,
  jobOperation,
  type JobOptions,
  scheduleOperation,
  WORKFLOW_JOB_PREFIX,
} from './jobs/job.ts'
export {
  type EnqueuedJob,
  type EnqueueOptions,
  type StartOptions,
  JOB_STATUSES,
  type JobProgress,
  type JobReader,
  type JobReference,
  type JobScheduleOptions,
  type JobSnapshot,
  type JobStatus,
  type JobWriter,
  type JobClient,
  type JobFilter,
  type JobWaiter,
  type ScheduleSnapshot,
} from './jobs/job-client.ts'
export type { AttemptEnding, EndingContext } from './attempt-ending.ts'
export { FIRST_RETRY_MS } from './retry-policy.ts'
export { EVENT_AGE_MS_MAX } from './subscription.ts'
export type { JobContext, JobTransactionOptions } from './jobs/job-context.ts'
export {
  type Channel,
  type Chunks,
  type Download,
  type ByteRange,
  download,
  type DownloadOptions,
  type EventSelection,
  type JobWatch,
  type MappedWorkflowWatch,
  type Push,
  serverSentEvents,
  type StreamedOutput,
  watchJob,
  watchWorkflow,
  type WorkflowWatch,
  type Streaming,
} from './streaming/streamed-output.ts'
export { type RawRoute, rawRoute } from './streaming/raw-route.ts'
export { bodyStyleOf, isRawRoute, isStreamed } from './streaming/streamed-routes.ts'
export {
  uploadBodyBytesMax,
  type UploadContext,
  type UploadedFile,
  type UploadOptions,
  uploadTimeoutMs,
} from './streaming/upload.ts'
export { awaitsEvents, findEventDependents } from './read-models.ts'
export {
  foreignService,
  type ForeignService,
  type ForeignServiceOptions,
  isForeign,
  isThirdParty,
} from './foreign-service.ts'
export { hasOnlyTopics, listPublications, listSharedTopics, topic } from './topic.ts'
export { assertTopicName, type TopicMessage } from './topic-message.ts'
export { findExposedCommands } from './exposed-commands.ts'
export {
  type KeyRate,
  type QueueLimit,
  type QueueLimits,
  type QueueOptions,
  resolveKeyRate,
  resolveQueueRetry,
  RETRY_DEFAULT,
  resolveQueueOptions,
} from './work-queue.ts'
export {
  canStart,
  handlesSharedEvents,
  findDeclarations,
  findSystem,
  hasWork,
  isSystem,
  sharesTables,
  WORKER,
  type WorkerDeclarations,
  workerSystem,
} from './worker.ts'
export { StepFailed } from './workflows/step-failed.ts'
export { RISKS } from './jobs/work-filter.ts'
export type {
  ChangeReport,
  ListOptions,
  OverrideOptions,
  RepairOptions,
  Risk,
  TenantOption,
  WaitOptions,
  WorkCount,
  WorkFilter,
  WorkOverride,
  WorkPage,
} from './jobs/work-filter.ts'
export {
  type ClientSource,
  dependencyOf,
  listClients,
  type TransactionFunction,
  type TransactionOf,
} from './own-client.ts'
