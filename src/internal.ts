/**
 * `holdfast/internal`: the runtime internals that `holdfast-dev` needs. This is not a public API:
 * it changes without notice, which is why the two packages must come from the same build.
 *
 * The exports are grouped by folder, in the order of ARCHITECTURE.md.
 */
export { assert, unreachable } from './core/base/errors/assert.ts'
export { catalog } from './core/base/errors/catalog.ts'
export type { Code } from './core/base/errors/code.ts'
export { escapeLines, escapeText } from './core/base/errors/escape.ts'
export { HoldfastError, isHoldfastError } from './core/base/errors/error.ts'
export { isError } from './core/base/errors/is-error.ts'
export { assertSameBuild } from './core/base/modules/build-check.ts'
export { parseDurationArgument, parseTimeArgument } from './core/base/time/arguments.ts'
export { CronSlots } from './core/base/time/cron.ts'
export {
  type Duration,
  durationMs,
  isTemporalDuration,
  toDurationText,
} from './core/base/time/duration.ts'
export { isPointInTime, type PointInTime, toEpochMs } from './core/base/time/point-in-time.ts'
export { isTemporal } from './core/base/time/temporal.ts'
export { readWorkerConfig } from './core/worker/worker-config.ts'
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
} from './core/base/world/network.ts'
export { afterUnref, nodeClock, nodeRandom, nodeTimers } from './core/base/world/node.ts'
export {
  type BorrowedSession,
  devHooks,
  type ObservedValues,
  type SpanIds,
} from './core/base/world/dev-hooks.ts'
export type { Clock, Network, Random, Timers, World } from './core/base/world/world.ts'
export { FNV_OFFSET_BASIS, fnv1aBytes, fnv1aStep, fnv1aString } from './core/base/world/fnv.ts'
export {
  formatTimestamp,
  parseDateMs,
  parseTimestamp,
  toDate,
} from './core/base/world/timestamp.ts'
export { randomHex, randomInteger, uuid } from './core/base/world/random.ts'
export { sleep, TimedSignal, withDeadline } from './core/base/world/wait.ts'
export type { AnyPrincipal, PrincipalOf } from './core/model/principal.ts'
export { assertKnownOptions, invalidDeclaration } from './core/model/options.ts'
export {
  backoffMsMax,
  BREAKER_WINDOW_MS,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  DELIVERY_MS_MAX,
  FIRST_ATTEMPT_RATIO,
  REQUESTS_IN_FLIGHT_MAX,
} from './core/model/limits.ts'
export {
  type BreakerPolicy,
  type EdgePolicy,
  firstAttemptLimitMs,
  type HedgePolicy,
  type ResolvedPolicy,
} from './calls/model/policy.ts'
export { type BrokerGuarantees, HTTP_PUSH } from './core/model/broker-guarantees.ts'
export { hasOnlyTopics, listPublications } from './extensions/kafka/declarations/topic.ts'
export type { Call } from './calls/model/call.ts'
export type { CallOptions } from './calls/model/call.ts'
export type { Handler } from './core/model/handler.ts'
export type { Refuse, ResultOf } from './calls/model/refusal.ts'
export {
  type Callable,
  edge,
  type Edge,
  type EdgeOperation,
  edgeOperations,
} from './calls/model/edge.ts'
export {
  type CallerInput,
  type CallerOutput,
  command,
  contract,
  type Contract,
  type HandlerInput,
  type Operation,
  type Refusals,
} from './calls/model/contract.ts'
export { event, type Event } from './core/model/event.ts'
export { client } from './services/model/client.ts'
export { type QueueLimit, RETRY_DEFAULT } from './core/model/work-queue.ts'
export { describeIssues, type InputOf, type OutputOf, type Schema } from './core/model/schema.ts'
export type { Environment, Replacement } from './core/model/dependency.ts'
export {
  type ExternalService,
  listDirectTargets,
  system,
  type System,
} from './services/model/system.ts'
export {
  findDeclarations,
  findSystem,
  isSystem,
  workerSystem,
} from './services/model/worker-system.ts'
export { WORKER } from './core/model/worker-name.ts'
export type { WorkerDeclarations } from './core/runtime/work.ts'
export { type ForeignService, isForeign, isThirdParty } from './services/model/foreign-service.ts'
export {
  type ResolvedFreshness,
  freshnessesOf,
  levelOf,
  stalenessBoundMs,
} from './calls/model/freshness.ts'
export { isHistoryQuery } from './extensions/event-sourcing/declarations/stream-history.ts'
export {
  type Job,
  jobOperation,
  scheduleOperation,
  WORKFLOW_JOB_PREFIX,
} from './core/model/jobs/job.ts'
export { keyScopeOf } from './services/model/key-scope.ts'
export { type LeaderEffect, leaderOperation } from './extensions/leaders/declarations/leader.ts'
export { listPermissions, type Permission } from './services/model/permissions.ts'
export { isPrefixRoute, matchRoute, methodsOf, routeShape } from './calls/model/route.ts'
export type { Objective } from './services/model/objective.ts'
export type { Outcome } from './calls/model/outcome.ts'
export { Refused } from './core/model/refused.ts'
export {
  type Projection,
  projectionLabel,
  projectionOperation,
} from './extensions/event-sourcing/declarations/projection.ts'
export type { RetryPolicy } from './core/model/retry-policy.ts'
export { ROUTE_PARAMETER } from './calls/model/external-route.ts'
export { type HandlerExecutor, type RowMode, type Rows, sql } from './core/model/executor.ts'
export { eventSourcesOf, stepGroupOf, type Workflow } from './core/model/workflows/workflow.ts'
export type { Schedule } from './core/model/schedules/schedule.ts'
export { service, type Service } from './services/model/service.ts'
export type { Sharding } from './extensions/sharding/declarations/sharding-options.ts'
export { subscribe, type Subscription } from './core/model/subscription.ts'
export type { WebhookScheme } from './calls/model/http-route.ts'
export { withBasePath } from './services/model/http-api.ts'
export { schemeName } from './services/model/authenticator.ts'
export { isPlainObject } from './core/model/serialization/shape.ts'
export { shapeOf } from './core/model/serialization/shape-of-schema.ts'
export { isSecretName } from './core/model/serialization/secrets.ts'
export { serialize } from './core/model/serialization/serialize.ts'
export { toSchemaInput, validate } from './core/model/serialization/validate.ts'
export { expandServiceName, ServiceIdentities } from './calls/policy/service-identity.ts'
export { parseAddressRange } from './core/http/client-address.ts'
export {
  addFrameworkFolder,
  findUserLocation,
  isFrameworkFrame,
} from './core/telemetry/source-location.ts'
export { currentContext, runInContext } from './core/telemetry/context.ts'
export type { FinishedSpan, SpanListener } from './core/telemetry/span.ts'
export { LocalTracer } from './core/telemetry/local-tracer.ts'
export type { AroundHook } from './core/telemetry/around.ts'
export type { LogListener, LogRecord } from './core/telemetry/log.ts'
export { redactText, SECRET_NAME } from './core/telemetry/redact.ts'
export type { TelemetryEvent, TelemetryListener } from './core/telemetry/events.ts'
export {
  createLogFilter,
  type LogVerdict,
  toEventRecord,
  withEventLog,
} from './core/telemetry/event-log.ts'
export { AUDIT_ENTRIES_MAX, type AuditEntry } from './core/db/audit.ts'
export {
  CONFIRM_QUORUM,
  INSPECT_QUORUM,
  REQUIRE_QUORUM,
  STANDBY_WAIT_MS_MAX,
} from './core/db/quorum-sql.ts'
export type { Connection, ConnectionPool } from './core/db/connection.ts'
export { currentTransaction } from './core/db/transaction-context.ts'
export type { FeatureTables } from './core/db/migrations/migration.ts'
export {
  INBOX_TABLE,
  LOCKING_FUNCTIONS,
  sqlTag,
  type StatementTag,
  STORES_WORK,
} from './core/db/statement-tags.ts'
export { copyParams } from './core/db/deferred-statement.ts'
export { convertTemporal } from './core/db/temporal-parameters.ts'
export { migrate } from './core/schema/migrate.ts'
export type { Migration } from './core/db/migrations/migration.ts'
export { openDatabase } from './core/db/create-database.ts'
export { type ScriptStatement, splitScript, tokensOf } from './core/db/migrations/sql-script.ts'
export { needsCustomPlan } from './core/db/custom-plan.ts'
export type { WalState } from './core/db/wal-state.ts'
export { LEADER_LEASE_PREFIX } from './core/db/leases/fence.ts'
export { SELECT_LEADER_EXPIRIES } from './core/db/leases/lease.ts'
export { decodePrincipal, encodePrincipal } from './core/runtime/principal.ts'
export { readCredential } from './services/auth/credential.ts'
export { CORE_HEARTBEATS, type DueWork } from './core/runtime/background/stored-work.ts'
export {
  declaredRoutes,
  type Route as EventRoute,
  subtractRoutes,
} from './core/events/outbox/subscriptions.ts'
export { eventWork, selectUndelivered } from './core/events/outbox/simulator-sql.ts'
export type { Partition } from './core/events/outbox/partition.ts'
export { prepareEvent } from './core/events/outbox/emit-buffer.ts'
export { createClient } from './calls/client/client.ts'
export {
  createReply,
  problemReply,
  readProblem,
  REFUSED_STATUS,
  serializeRefusal,
} from './core/http/problem-details.ts'
export {
  decodeExternalRequest,
  matchExternalRoute,
} from './calls/client/external/decode-request.ts'
export { EVENTS_PATH, header, isJson, readRetryAfterMs } from './core/http/headers.ts'
export {
  explain,
  type ExplainedNumber,
  type ExplainedStage,
  explainServer,
} from './services/server/explain.ts'
export { toWebhookKey, webhookSecretVariable } from './services/server/http/webhook-secrets.ts'
export { withCors } from './services/server/http/cors.ts'
export { writeKey } from './core/http/idempotency-key.ts'
export { type Lookup, type LookupResult, ServiceDiscovery } from './calls/discovery/discovery.ts'
export {
  BATCH_MEDIA_TYPE,
  EVENT_MEDIA_TYPE,
  writeEnvelope,
} from './core/events/envelope/envelope.ts'
export type { Broker } from './core/events/transport/broker.ts'
export type { BrokerFactory } from './services/context/broker-factory.ts'
export type { BrokerMessage, Queues, ReceivedMessage } from './extensions/brokers/queues.ts'
export { createQueuedBroker } from './extensions/brokers/queued-broker.ts'
export { writeTopicEnvelope } from './extensions/brokers/topic-envelope.ts'
export { checkReplacements } from './core/worker/dependencies.ts'
export { type Config, readConfig, toEnvName } from './services/config/config.ts'
export { createGateway, publicRoutes } from './services/host/gateway.ts'
export type { HostStats, ServiceHost } from './services/host/host.ts'
export { isLoopback } from './core/http/client-address.ts'
export { Parameters } from './core/operate/parameters.ts'
export { readAdminTokens } from './core/worker/admin/admin-config.ts'
export { readRelease } from './core/telemetry/process/settings.ts'
export { migrationsUrlOf, readMigrations } from './services/host/migrations.ts'
export { readSchema } from './services/host/read-schema.ts'
export type { RunningSystem } from './services/host/run-system.ts'
export type { Batches, CountSlice, Cursors, TimedEvent } from './core/worker/admin/recorder.ts'
export { DURATION_BUCKET_RATIO, eventSeries, type Tally } from './core/worker/admin/tally.ts'
export type { InstanceIdentity, PollResult } from './core/worker/admin/admin-api.ts'
export { registerOperations, runOperation } from './core/operate/registry.ts'
export { COUNT_MAX } from './core/metrics/measure-database.ts'
export { judgeEvent } from './services/metrics/objective-events.ts'
export {
  type Label,
  type Labels,
  type MetricKey,
  METRICS,
  prometheusLabel,
  prometheusName,
} from './core/metrics/definitions.ts'
export type { ServiceSnapshot } from './services/metrics/snapshot.ts'
export {
  ALL_TABLES,
  SERVICE_OPERATIONS,
  tablesFor,
  type OperationResults,
} from './serve/extensions.ts'
export { RUN_FILTERS } from './core/operate/workflows/show-runs.ts'
export { serviceContextOf } from './services/host/host.ts'
export { interceptConnect } from './core/client/connect.ts'
export { DatabaseCalls } from './core/client/database-calls.ts'
export type { Transact } from './core/client/client-backend.ts'
export { PARKED_BY_CRASHES } from './core/queue/crashes.ts'
export { JOB_SIMULATOR_SQL, PARKED_WORK } from './core/jobs/simulator-sql.ts'
export {
  readTimeoutMs,
  SETTLE_MS_DEFAULT,
  type SettleOptions,
  type SettleResult,
} from './core/jobs/settle.ts'
export { slotsOfStored } from './core/jobs/replaced-timing.ts'
export { describeRepair } from './core/operate/repairs/repair-report.ts'
export { timelineOf, type TimelineStep } from './core/operate/workflows/timeline.ts'
export { ON_COMPENSATED } from './core/workflows/journal.ts'
export { reportUnreplayable } from './core/workflows/replay.ts'
export { SIMULATED_CANCEL_SQL } from './core/workflows/simulator-sql.ts'
export { rebuildProjection } from './extensions/event-sourcing/projections/operations.ts'
export { STORED_EVENTS } from './extensions/event-sourcing/simulator-sql.ts'
export { SHARD_SIMULATOR_SQL } from './extensions/sharding/simulator-sql.ts'
export { FOREIGN_ROW_SQLSTATE } from './core/db/tables/buckets.ts'
export { createMover } from './extensions/sharding/moves/mover.ts'
export type { Move, MoveCheck, Mover } from './extensions/sharding/moves/move.ts'
export { formatBuckets } from './extensions/sharding/routing/bucket-ranges.ts'
export { type BucketTable, bucketTablesOf } from './extensions/sharding/routing/bucket-tables.ts'
export { assembleHost as createServiceHost } from './serve/assemble-host.ts'
export { DiskCache, openImageCache } from './core/db/pglite/disk-cache.ts'
export { FileLock } from './core/db/pglite/file-lock.ts'
export { formatOrigin } from './core/http/node/origin.ts'
export { generateRedisPermissions } from './extensions/redis/permissions.ts'
export { getArrayRowParser } from './core/db/postgres/array-row-parsers.ts'
export { httpNetwork, NETWORK_CONSTANTS } from './calls/http/network.ts'
export { hashExtensions, installExtensions, librariesFor } from './core/db/pglite/extensions.ts'
export { connectionsPerInstance } from './serve/connections.ts'
export { connectPglite } from './core/db/pglite/pglite.ts'
export { interceptServe, serve } from './serve/serve.ts'
export type { ServeOptions } from './serve/serve-options.ts'
export { startWorker } from './core/worker/start-worker.ts'
export { interceptProcess, type SimulatedProcess } from './core/client/simulated-process.ts'
export type { SimulatedWorker } from './core/worker/simulated-worker.ts'
export { createErrorHook } from './core/telemetry/process/error-hook.ts'
export { isPool } from './core/client/application-pool.ts'
export { createHoldfast, type Holdfast, serviceOfSubject } from './core/client/client.ts'
export { type InternalServeOptions, WRAP_NETWORK } from './serve/internal-options.ts'
export { kafkaGuarantees } from './extensions/kafka/client/guarantees.ts'
export { nodeWorld } from './core/base/world/node.ts'
export { openServiceNetworks } from './services/network/service-networks.ts'
export { importPglite, pgliteVersion } from './core/db/pglite/locate-package.ts'
export { REDIS_STREAMS } from './extensions/redis/guarantees.ts'
export { toLineFields } from './core/telemetry/process/stdout-log.ts'
export { assertRunsOnNode } from './core/base/modules/runtime-check.ts'
export { importOptional } from './core/base/modules/optional-module.ts'
export { mainRealm } from './core/base/modules/main-realm.ts'
export { toFetchResponse } from './core/http/node/mount.ts'
export { type AnyHandler, PAGING, parseJson, readPaging } from './console/route.ts'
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
export { gather, type RouteContext, type RunAction, type Viewer } from './console/context.ts'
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
export { plural } from './core/base/errors/plural.ts'
export { userName } from './cli/operations/author.ts'
export { bodyStyleOf, isRawRoute, isStreamed } from './calls/model/streamed-routes.ts'
export type { PublicCalls } from './core/model/dependency.ts'
export type { Streaming } from './calls/model/streamed-output.ts'
export { findEventDependents } from './services/model/read-models.ts'
export { uploadBodyBytesMax, uploadTimeoutMs } from './calls/model/upload.ts'
export { findExposedCommands } from './services/model/exposed-commands.ts'
export { describeExposure, serviceOfTarget } from './services/context/override-targets.ts'
export { listOverrideTargets } from './core/operate/overrides/targets.ts'
export { NO_EXPIRY_MS } from './core/operate/overrides/store.ts'
export { describeLimits, describeSelector } from './core/runtime/active-overrides.ts'
export { isOverrideText } from './core/base/errors/code.ts'

export { applicationOf, workOf } from './services/context/service-work.ts'
export { type LaunchedWorker, launchWorker } from './core/worker/launch-worker.ts'
export { interceptWorkerStart, type WorkerSimulator } from './core/worker/simulated-worker.ts'
export { interceptWorker, type RunningWorker } from './core/worker/start-worker.ts'
export { observeLoadedPg } from './core/db/sql-clients/pg-driver.ts'

export type { WorkerSnapshot } from './core/metrics/snapshot.ts'
export { toServiceSnapshot } from './services/metrics/snapshot.ts'
export { EMBEDDED_VARIABLE } from './serve/connections.ts'
export { findKeyring } from './core/encryption/keyring.ts'
export { type EncryptionKeys, KEYS_VARIABLE, parseKeys } from './core/encryption/keys.ts'
