/**
 * `holdfast/internal`: the runtime internals that `holdfast-dev` needs. This is not a public API:
 * it changes without notice, which is why the two packages must have the same version.
 */
export {
  assembleHost as createServiceHost,
  getArrayRowParser,
  guardPgPools,
  natsGuarantees,
  NETWORK_CONSTANTS,
  formatOrigin,
  installExtensions,
  librariesFor,
  pgliteManifest,
  pgliteVersion,
  REDIS_STREAMS,
  serve,
} from './adapters/index.ts'
export { type InternalServeOptions, WRAP_NETWORK } from './adapters/index.ts'
export {
  type Batches,
  type CountSlice,
  type Cursors,
  DURATION_BUCKET_RATIO,
  eventSeries,
  type InstanceIdentity,
  type PollResult,
  type Tally,
  type TimedEvent,
} from './host/admin/index.ts'
export { formatBuckets } from './features/sharding/rebalancing/index.ts'
export { type AdminAddress, devAdminFile } from './cli/index.ts'
export { isLoopback, Parameters, readAdminTokens, readRelease } from './host/index.ts'
export { parseDateMs, randomHex } from './base/world/index.ts'
export { decodePrincipal, encodePrincipal, readCredential } from './execution/auth/index.ts'
export { sagaOperations } from './model/index.ts'
export type { AnyPrincipal, Environment, PrincipalOf } from './model/index.ts'
export {
  formatCount,
  formatDuration,
  toLogRecord,
  errorToJson,
  findFile,
  FOLDER_ARGUMENT,
  importUserModule,
  formatList,
  loadSystem,
  paint,
  plural,
  print,
  printJson,
  reportFailure,
  writeOutputFile,
  formatPercent,
  findSystemFile,
  formatError,
  JSON_OPTION,
} from './cli/index.ts'
export {
  AUDIT_ENTRIES_MAX,
  type AuditEntry,
  CONFIRM_QUORUM,
  type Connection,
  type ConnectionPool,
  currentTransaction,
  type FeatureTables,
  INBOX_TABLE,
  INSPECT_QUORUM,
  LOCKING_FUNCTIONS,
  migrate,
  type Migration,
  openDatabase,
  REQUIRE_QUORUM,
  type ScriptStatement,
  splitScript,
  sqlTag,
  STANDBY_WAIT_MS_MAX,
  type StatementTag,
} from './db/index.ts'
export { type LookupResult, type Lookup, ServiceDiscovery } from './rpc/discovery/index.ts'
export {
  assert,
  catalog,
  type Code,
  escapeLines,
  escapeText,
  HoldfastError,
  isHoldfastError,
  unreachable,
} from './base/errors/index.ts'
export {
  type Config,
  type HostStats,
  checkOverrides,
  featureTablesFor,
  publicRoutes,
  readConfig,
  readMigrations,
  readSchema,
  type RunningSystem,
  toEnvName,
} from './host/index.ts'
export {
  type Broker,
  type BrokerFactory,
  type BrokerMessage,
  createQueuedBroker,
  type Queues,
  type ReceivedMessage,
} from './events/index.ts'
export {
  type Acknowledgement,
  type CallerOutput,
  backoffMsMax,
  BREAKER_WINDOW_MS,
  isHistoryQuery,
  type BreakerPolicy,
  type BrokerGuarantees,
  type Call,
  type Callable,
  type CallOptions,
  command,
  type ContentMode,
  contract,
  type Contract,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  DELIVERIES_MAX,
  DELIVERY_MS_MAX,
  edge,
  type Edge,
  type EdgeOperation,
  edgeOperations,
  client,
  flattenSteps,
  type LeaderEffect,
  type RetryPolicy,
  type Saga,
  type SagaStep,
  type Schedule,
  listPermissions,
  type Permission,
  type EdgePolicy,
  event,
  FIRST_ATTEMPT_RATIO,
  firstAttemptLimitMs,
  type ExternalService,
  type Handler,
  type HedgePolicy,
  HTTP_PUSH,
  type CallerInput,
  REQUESTS_IN_FLIGHT_MAX,
  matchRoute,
  type Operation,
  type Outcome,
  Refused,
  type ResolvedPolicy,
  routeShape,
  type Rows,
  type RowMode,
  type Schema,
  service,
  type Service,
  sql,
  type SqlExecutor,
  type Subscription,
  system,
  type System,
  findSystem,
  subscribe,
  scheduleOperation,
  type CallStep,
  type LocalStep,
} from './model/index.ts'
export { LEADER_LEASE_PREFIX, SELECT_LEADER_EXPIRIES } from './db/leases/index.ts'
export { CORE_HEARTBEATS, type DueWork } from './execution/background/index.ts'
export {
  declaredRoutes,
  delayedEventWork,
  type Partition,
  type Route as EventRoute,
  SELECT_RETRY_TIMES,
  selectUndelivered,
  subtractRoutes,
} from './execution/outbox/index.ts'
export {
  EVENTS_PATH,
  explain,
  type ExplainedNumber,
  type ExplainedStage,
  explainServer,
  header,
  readRetryAfterMs,
  createClient,
  createReply,
  readProblem,
  REFUSED_STATUS,
  serializeRefusal,
} from './rpc/index.ts'
export { definitionOf, findIncompatibilities } from './features/sagas/index.ts'
export { buildSimulatedCancel, ON_COMPENSATED } from './features/sagas/index.ts'
export { validate } from './model/serialization/index.ts'
export {
  addFrameworkFolder,
  currentContext,
  type TelemetryEvent,
  isFrameworkFrame,
  type TelemetryListener,
  findUserLocation,
} from './telemetry/index.ts'
export { type Duration, durationMs } from './base/time/index.ts'
export {
  type Abort,
  type AbortListener,
  type Clock,
  FNV_OFFSET_BASIS,
  fnv1aBytes,
  fnv1aStep,
  fnv1aString,
  type IncomingRequest,
  formatTimestamp,
  toDate,
  type Listener,
  type Network,
  nodeClock,
  nodeRandom,
  nodeTimers,
  afterUnref,
  type OutgoingRequest,
  type Random,
  type SagaAttempt,
  randomInteger,
  sleep,
  TimedSignal,
  type Timers,
  type WireHandler,
  type WireResponse,
  withDeadline,
  type World,
} from './base/world/index.ts'
export { type WebhookScheme, withBasePath } from './model/index.ts'
export { toWebhookKey, webhookSecretVariable, withCors } from './rpc/index.ts'
export { generateNatsPermissions, generateRedisPermissions } from './adapters/index.ts'
export { createGateway, type ServiceHost } from './host/index.ts'
export { EVENT_MEDIA_TYPE, writeEnvelope } from './events/index.ts'
export { assertKnownOptions, describeIssues, invalidDeclaration } from './model/index.ts'
export type { Event, HandlerInput, InputOf, OutputOf } from './model/index.ts'
export type { Override, Refusals, Refuse, ResultOf } from './model/index.ts'
export { prepareEvent } from './execution/outbox/index.ts'
export { serialize, toSchemaInput } from './model/serialization/index.ts'
export { toFetchResponse } from './adapters/http/mount.ts'
export { leaderOperation } from './model/index.ts'
export { keyScopeOf } from './model/index.ts'
export { type Freshness, freshnessesOf, levelOf, stalenessBoundMs } from './model/index.ts'
export type { WalState } from './db/index.ts'
export type { Objective } from './model/index.ts'
export {
  COUNT_MAX,
  judgeEvent,
  type Label,
  type Labels,
  type MetricKey,
  METRICS,
  prometheusLabel,
  prometheusName,
  type ServiceSnapshot,
} from './host/metrics/index.ts'
export {
  type FinishedSpan,
  LocalTracer,
  type LogListener,
  type LogRecord,
  type SpanListener,
  toEventRecord,
  withEventLog,
} from './telemetry/index.ts'
export { httpNetwork, nodeWorld, toLineFields } from './adapters/index.ts'
export { parseAddressRange } from './policy/index.ts'
export { connectionsPerInstance, userName } from './cli/index.ts'
export { parseTimestamp } from './base/world/index.ts'
export { FEATURES, type OperationResults, SAGA_STATUSES } from './features/index.ts'
export { type Projection, projectionLabel, projectionOperation } from './model/index.ts'
export { SHARD_SIMULATOR_SQL } from './features/sharding/index.ts'
export type { Sharding } from './model/index.ts'
export { type BucketTable, bucketTablesOf } from './features/sharding/routing/index.ts'
export {
  createMover,
  type Move,
  type MoveCheck,
  type Mover,
} from './features/sharding/moves/index.ts'
export { decodeExternalRequest, type DecodedRequest, matchExternalRoute } from './rpc/index.ts'
export { isBasePath, isSendableHeader, ROUTE_PARAMETER } from './model/index.ts'
