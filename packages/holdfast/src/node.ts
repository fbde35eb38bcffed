/**
 * `holdfast/node` runs declared services on Node.js.
 *
 * `serve` runs a whole system. The individual parts are also exported for programs that have their
 * own server, which can mount a service's handler or use a single edge from code that does not
 * otherwise use Holdfast.
 */
export {
  campaign,
  type Campaign,
  type CampaignOptions,
  connectPglite,
  connectPostgres,
  type DatabaseCredentials,
  createClient,
  ensureDatabase,
  fetchHandler,
  fromPg,
  fromPglite,
  fromPrisma,
  guardClient,
  httpNetwork,
  type InstrumentListeners,
  jobsIn,
  workflowsIn,
  mount,
  type MountedSystem,
  type MutualTlsNetwork,
  mutualTlsNetwork,
  type MutualTlsOptions,
  nodeListener,
  nodeWorld,
  outbox,
  safeFetch,
  type SafeFetchOptions,
  serve,
  type ServeOptions,
  type RunningWorker,
  startWorker,
  type WorkerOptions,
  wrap,
  wrapFetch,
  type Fetch,
  type FetchPolicy,
} from './adapters/index.ts'
export {
  classifyHttpError,
  type AttemptContext,
  type ClientOptions,
  type ErrorClassification,
  type ErrorClass,
  oauthClientCredentials,
  type OAuthClientOptions,
  type Wrapped,
  type WrappedFunction,
} from './rpc/index.ts'
export {
  cancelKey,
  runOnce,
  type Emitted,
  type OnceResult,
  type Outbox,
} from './execution/index.ts'
export { createServiceHost } from './adapters/index.ts'
export type { AccessMode, PublicOptions } from './execution/context/index.ts'
export { fence } from './db/leases/index.ts'
export type { EtcdOptions } from './host/index.ts'
export { readMigrations, type RunningSystem, type ServiceHost } from './host/index.ts'
export type {
  CredentialsContext,
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from './model/index.ts'
export type { ServiceSnapshot } from './host/metrics/index.ts'
export type {
  FinishedSpan,
  LogLevel,
  LogListener,
  LogRecord,
  SpanAttributes,
  SpanKind,
  SpanLink,
  SpanListener,
  TelemetryEvent,
  TelemetryListener,
} from './telemetry/index.ts'
export type { ConnectionPool, Migration } from './db/index.ts'
export type { BrokerFactory } from './events/index.ts'
export type { IncomingRequest, Network, World } from './base/world/index.ts'
