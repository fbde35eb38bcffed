/**
 * `holdfast/internal`: the runtime internals that `holdfast-dev` needs. This is not a public API:
 * it changes without notice, which is why the two packages must have the same version.
 *
 * The exports are grouped by folder, in the order of ARCHITECTURE.md.
 */
export { assert, unreachable } from './base/errors/assert.ts'
export { catalog } from './base/errors/catalog.ts'
export type { Code } from './base/errors/code.ts'
export { escapeLines, escapeText } from './base/errors/escape.ts'
export { HoldfastError, isHoldfastError } from './base/errors/error.ts'
export { isError } from './base/errors/is-error.ts'
export { CleanupStack } from './base/async/cleanup-stack.ts'
export { type Duration, durationMs } from './base/time/duration.ts'
export type {
  Abort,
  AbortListener,
  IncomingRequest,
  Listener,
  OutgoingRequest,
  ResponseStream,
  WireHandler,
  WireResponse,
  WorkflowAttempt,
} from './base/world/network.ts'
export { afterUnref, nodeClock, nodeRandom, nodeTimers } from './base/world/node.ts'
export {
  type BorrowedSession,
  devHooks,
  type ObservedValues,
  type SpanIds,
} from './base/world/dev-hooks.ts'
export type { Clock, Network, Random, Timers, World } from './base/world/world.ts'
export { FNV_OFFSET_BASIS, fnv1aBytes, fnv1aStep, fnv1aString } from './base/world/fnv.ts'
export { formatTimestamp, parseDateMs, parseTimestamp, toDate } from './base/world/timestamp.ts'
export { randomHex, randomInteger, uuid } from './base/world/random.ts'
export { sleep, TimedSignal, withDeadline } from './base/world/wait.ts'
export type { AnyPrincipal, PrincipalOf } from './model/principal.ts'
export { assertKnownOptions, invalidDeclaration } from './model/options.ts'
export {
  backoffMsMax,
  BREAKER_WINDOW_MS,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  DELIVERY_MS_MAX,
  FIRST_ATTEMPT_RATIO,
  REQUESTS_IN_FLIGHT_MAX,
} from './model/limits.ts'
export {
  type BreakerPolicy,
  type EdgePolicy,
  firstAttemptLimitMs,
  type HedgePolicy,
  type ResolvedPolicy,
} from './model/policy.ts'
export { type BrokerGuarantees, HTTP_PUSH } from './model/broker-guarantees.ts'
export { hasOnlyTopics, listPublications } from './model/topic.ts'
export type { Call, CallOptions, Handler, Refuse, ResultOf } from './model/handler.ts'
export { type Callable, edge, type Edge, type EdgeOperation, edgeOperations } from './model/edge.ts'
export {
  type CallerInput,
  type CallerOutput,
  command,
  contract,
  type Contract,
  event,
  type Event,
  type HandlerInput,
  type Operation,
  type Refusals,
} from './model/contract.ts'
export { client } from './model/client.ts'
export { type QueueLimit, RETRY_DEFAULT } from './model/work-queue.ts'
export { describeIssues, type InputOf, type OutputOf, type Schema } from './model/schema.ts'
export type { Environment, Replacement } from './model/dependency.ts'
export { type ExternalService, listDirectTargets, system, type System } from './model/system.ts'
export {
  findDeclarations,
  findSystem,
  isSystem,
  WORKER,
  type WorkerDeclarations,
  workerSystem,
} from './model/worker.ts'
export { type ForeignService, isForeign, isThirdParty } from './model/foreign-service.ts'
export { type Freshness, freshnessesOf, levelOf, stalenessBoundMs } from './model/freshness.ts'
export { isHistoryQuery } from './model/event-sourcing/stream-history.ts'
export { type Job, jobOperation, scheduleOperation, WORKFLOW_JOB_PREFIX } from './model/jobs/job.ts'
export { keyScopeOf } from './model/key-scope.ts'
export { type LeaderEffect, leaderOperation } from './model/leaders/leader.ts'
export { listPermissions, type Permission } from './model/permissions.ts'
export { isPrefixRoute, matchRoute, methodsOf, routeShape } from './model/route.ts'
export type { Objective } from './model/objective.ts'
export { type Outcome, Refused } from './model/outcome.ts'
export {
  type Projection,
  projectionLabel,
  projectionOperation,
} from './model/event-sourcing/projection.ts'
export type { RetryPolicy } from './model/retry-policy.ts'
export { ROUTE_PARAMETER } from './model/external-route.ts'
export { type HandlerExecutor, type RowMode, type Rows, sql } from './model/executor.ts'
export { eventSourcesOf, stepGroupOf, type Workflow } from './model/workflows/workflow.ts'
export type { Schedule } from './model/schedules/schedule.ts'
export { service, type Service } from './model/service.ts'
export type { Sharding } from './model/sharding/sharding-options.ts'
export { subscribe, type Subscription } from './model/subscription.ts'
export type { WebhookScheme } from './model/http-route.ts'
export { withBasePath } from './model/http-api.ts'
export { schemeName } from './model/authenticator.ts'
export { isPlainObject } from './model/serialization/shape.ts'
export { isSecretName } from './model/serialization/secrets.ts'
export { serialize } from './model/serialization/serialize.ts'
export { toSchemaInput, validate } from './model/serialization/validate.ts'
export { expandServiceName, ServiceIdentities } from './policy/service-identity.ts'
export { parseAddressRange } from './policy/client-address.ts'
export {
  addFrameworkFolder,
  findUserLocation,
  isFrameworkFrame,
} from './telemetry/source-location.ts'
export { currentContext, runInContext } from './telemetry/context.ts'
export type { FinishedSpan, SpanListener } from './telemetry/span.ts'
export { LocalTracer } from './telemetry/local-tracer.ts'
export type { LogListener, LogRecord } from './telemetry/log.ts'
export { redactText, SECRET_NAME } from './telemetry/redact.ts'
export type { TelemetryEvent, TelemetryListener } from './telemetry/events.ts'
export {
  createLogFilter,
  type LogVerdict,
  toEventRecord,
  withEventLog,
} from './telemetry/event-log.ts'
export { AUDIT_ENTRIES_MAX, type AuditEntry } from './db/audit.ts'
export {
  CONFIRM_QUORUM,
  INSPECT_QUORUM,
  REQUIRE_QUORUM,
  STANDBY_WAIT_MS_MAX,
} from './db/quorum/quorum-sql.ts'
export type { Connection, ConnectionPool } from './db/connection.ts'
export { currentTransaction } from './db/transaction-context.ts'
export type { FeatureTables } from './db/migrations/framework-migrations.ts'
export {
  INBOX_TABLE,
  LOCKING_FUNCTIONS,
  sqlTag,
  type StatementTag,
  STORES_WORK,
} from './db/statement-tags.ts'
export { copyParams } from './db/deferred-statement.ts'
export { migrate } from './db/migrations/migrate.ts'
export type { Migration } from './db/migrations/migration.ts'
export { openDatabase } from './db/create-database.ts'
export { type ScriptStatement, splitScript, tokensOf } from './db/migrations/sql-script.ts'
export { needsCustomPlan } from './db/custom-plan.ts'
export type { WalState } from './db/wal-state.ts'
export { LEADER_LEASE_PREFIX } from './db/leases/fence.ts'
export { SELECT_LEADER_EXPIRIES } from './db/leases/lease.ts'
export { decodePrincipal, encodePrincipal } from './execution/auth/principal.ts'
export { readCredential } from './execution/auth/credential.ts'
export { CORE_HEARTBEATS, type DueWork } from './execution/background/stored-work.ts'
export {
  declaredRoutes,
  type Route as EventRoute,
  subtractRoutes,
} from './execution/outbox/subscriptions.ts'
export { eventWork, selectUndelivered } from './execution/outbox/simulator-sql.ts'
export type { Partition } from './execution/outbox/partition.ts'
export { prepareEvent } from './execution/outbox/emit-buffer.ts'
export { createClient } from './rpc/client/client.ts'
export {
  createReply,
  problemReply,
  readProblem,
  REFUSED_STATUS,
  serializeRefusal,
} from './rpc/protocol/problem-details.ts'
export { decodeExternalRequest, matchExternalRoute } from './rpc/client/external/decode-request.ts'
export { EVENTS_PATH, header, isJson, readRetryAfterMs } from './rpc/protocol/headers.ts'
export { explain, type ExplainedNumber, type ExplainedStage, explainServer } from './rpc/explain.ts'
export { toWebhookKey, webhookSecretVariable } from './rpc/server/http/webhook-secrets.ts'
export { withCors } from './rpc/server/http/cors.ts'
export { writeKey } from './rpc/protocol/idempotency-key.ts'
export { type Lookup, type LookupResult, ServiceDiscovery } from './rpc/discovery/discovery.ts'
export { BATCH_MEDIA_TYPE, EVENT_MEDIA_TYPE, writeEnvelope } from './events/envelope/envelope.ts'
export type { Broker, BrokerFactory } from './events/broker/broker.ts'
export type { BrokerMessage, Queues, ReceivedMessage } from './events/broker/queues.ts'
export { createQueuedBroker } from './events/broker/queued-broker.ts'
export { writeTopicEnvelope } from './events/envelope/topic-envelope.ts'
export { checkReplacements } from './host/dependencies.ts'
export { type Config, readConfig, toEnvName } from './host/config/config.ts'
export { createGateway, publicRoutes } from './host/gateway.ts'
export { featureTablesFor } from './host/feature.ts'
export type { HostStats, ServiceHost } from './host/host.ts'
export { isLoopback } from './host/config/security-config.ts'
export { Parameters } from './host/parameters.ts'
export { readAdminTokens, readRelease } from './host/config/admin-config.ts'
export { migrationsUrlOf, readMigrations } from './host/migrations.ts'
export { readSchema } from './host/read-schema.ts'
export type { RunningSystem } from './host/run-system.ts'
export type { Batches, CountSlice, Cursors, TimedEvent } from './host/admin/recorder.ts'
export { DURATION_BUCKET_RATIO, eventSeries, type Tally } from './host/admin/tally.ts'
export type { InstanceIdentity, PollResult } from './host/admin/admin-api.ts'
export { registerOperations, runOperation } from './host/admin/registry.ts'
export { COUNT_MAX } from './host/metrics/measure-database.ts'
export { judgeEvent } from './host/metrics/objective-events.ts'
export {
  type Label,
  type Labels,
  type MetricKey,
  METRICS,
  prometheusLabel,
  prometheusName,
} from './host/metrics/definitions.ts'
export type { ServiceSnapshot } from './host/metrics/snapshot.ts'
export { FEATURES, type OperationResults, RUN_FILTERS } from './features/index.ts'
export { refreshOverrides } from './host/overrides/watcher.ts'
export { serviceContextOf } from './host/host.ts'
export { interceptConnect } from './adapters/connect.ts'
export { DatabaseCalls } from './adapters/database-calls.ts'
export type { Transact } from './adapters/client-backend.ts'
export { PARKED_BY_CRASHES } from './execution/work/crashes.ts'
export { JOB_SIMULATOR_SQL, PARKED_WORK } from './features/jobs/simulator-sql.ts'
export {
  readTimeoutMs,
  SETTLE_MS_DEFAULT,
  type SettleOptions,
  type SettleResult,
} from './features/jobs/settle.ts'
export { describeRepair } from './features/workflows/repair-report.ts'
export { timelineOf, type TimelineStep } from './features/workflows/timeline.ts'
export { ON_COMPENSATED } from './features/workflows/journal.ts'
export { reportUnreplayable } from './features/workflows/replay.ts'
export { SIMULATED_CANCEL_SQL } from './features/workflows/simulator-sql.ts'
export { rebuildProjection } from './features/event-sourcing/projections/operations.ts'
export { STORED_EVENTS } from './features/event-sourcing/simulator-sql.ts'
export { SHARD_SIMULATOR_SQL } from './features/sharding/simulator-sql.ts'
export { createMover } from './features/sharding/moves/mover.ts'
export type { Move, MoveCheck, Mover } from './features/sharding/moves/move.ts'
export { formatBuckets } from './features/sharding/routing/bucket-ranges.ts'
export { type BucketTable, bucketTablesOf } from './features/sharding/routing/bucket-tables.ts'
export { assembleHost as createServiceHost } from './adapters/assemble-host.ts'
export { FileLock } from './adapters/pglite/file-lock.ts'
export { formatOrigin } from './adapters/http/origin.ts'
export { generateRedisPermissions } from './adapters/redis/permissions.ts'
export { getArrayRowParser } from './adapters/sql-clients/array-row-parsers.ts'
export { guardPgPools } from './adapters/sql-clients/guard-pg-pools.ts'
export { httpNetwork, NETWORK_CONSTANTS } from './adapters/http/network.ts'
export { installExtensions, librariesFor } from './adapters/pglite/extensions.ts'
export { connectionsPerInstance } from './adapters/postgres/pool-size.ts'
export { connectPglite } from './adapters/pglite/pglite.ts'
export { interceptServe, serve, type ServeOptions } from './adapters/serve.ts'
export { startWorker } from './adapters/worker.ts'
export { inProcessNetwork } from './adapters/http/in-process-network.ts'
export {
  interceptProcess,
  type SimulatedProcess,
  type SimulatedWorker,
} from './adapters/simulated-process.ts'
export { createErrorHook } from './adapters/telemetry/error-hook.ts'
export { isPool } from './adapters/application-pool.ts'
export { createHoldfast, type Holdfast, serviceOfSubject } from './adapters/holdfast.ts'
export { type InternalServeOptions, WRAP_NETWORK } from './adapters/internal-options.ts'
export { kafkaGuarantees } from './adapters/kafka/guarantees.ts'
export { nodeWorld } from './adapters/node.ts'
export { openServiceNetworks } from './adapters/service-networks.ts'
export { pgliteManifest, pgliteVersion } from './adapters/pglite/locate-package.ts'
export { REDIS_STREAMS } from './adapters/redis/guarantees.ts'
export { toLineFields } from './adapters/telemetry/stdout-log.ts'
export { assertRunsOnNode } from './adapters/runtime-check.ts'
export { importOptional } from './adapters/optional-module.ts'
export { importInMainRealm, mainRealm } from './adapters/main-realm.ts'
export { toFetchResponse } from './adapters/http/mount.ts'
export {
  type AnyHandler,
  change as forwardChange,
  PAGING,
  parseJson,
  readPaging,
} from './console/route.ts'
export type {
  Change,
  ChangeResult,
  Gathered,
  InService,
  NoParameters,
  Page,
  Paging,
  Route as ConsoleRoute,
} from './console/api/conventions.ts'
export type { ConsoleStatus } from './console/api/status.ts'
export { describeChange } from './console/routes/audit.ts'
export { gather, type RouteContext, type Viewer } from './console/context.ts'
export { listEnforcedOverrides } from './console/routes/overrides.ts'
export { messageOf, RequestError } from './console/request-error.ts'
export type { Override } from './console/api/overrides.ts'
export { ROUTES as CONSOLE_ROUTES, type WorkRoutes } from './console/route-table.ts'
export { type RunningConsole, serveLocalConsole } from './console/local-server.ts'
export { addConsoleCommand } from './cli/console/console-command.ts'
export { CONSOLE_PORT, parsePort, runDatabaseConsole } from './cli/console/console.ts'
export {
  type AdminAddress,
  devAdminFile,
  readDevAdminFile,
} from './cli/operations/dev-admin-file.ts'
export {
  errorToJson,
  paint,
  print,
  printJson,
  reportFailure,
  writeOutputFile,
} from './cli/output.ts'
export { findFile, findSystemFile, loadSystem } from './cli/project/load-system.ts'
export { FOLDER_ARGUMENT, JSON_OPTION } from './cli/arguments.ts'
export { formatCount, formatDuration, formatList, formatPercent } from './cli/format.ts'
export { formatError, toLogRecord } from './cli/format-error.ts'
export { importUserModule } from './cli/project/import-user-module.ts'
export { plural } from './base/errors/plural.ts'
export { userName } from './cli/operations/author.ts'
export { bodyStyleOf, isRawRoute, isStreamed } from './model/streaming/streamed-routes.ts'
export type { PublicCalls } from './model/dependency.ts'
export type { Streaming } from './model/streaming/streamed-output.ts'
export { findEventDependents } from './model/read-models.ts'
export { uploadBodyBytesMax, uploadTimeoutMs } from './model/streaming/upload.ts'
export { findExposedCommands } from './model/exposed-commands.ts'
export { describeExposure, listOverrideTargets, serviceOfTarget } from './host/overrides/targets.ts'
export { NO_EXPIRY_MS } from './host/overrides/store.ts'
export { describeLimits, describeSelector, isOverrideText } from './policy/overrides.ts'
