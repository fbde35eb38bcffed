/**
 * `holdfast/node` runs declared services on Node.js.
 *
 * `serve` runs a whole system, and `mount` runs one inside an application's own server. The other
 * exports are for code that does not otherwise use Holdfast.
 */
// `adapters/index.ts` would load every feature (ADR 0106).
export { campaign, type Campaign, type CampaignOptions } from './extensions/leaders/campaign.ts'
export { type Client, type ClientOptions, createClient } from './calls/create-client.ts'
export { connect, type ConnectedHoldfast, type ConnectOptions } from './core/client/connect.ts'
export type { EventWriter, Holdfast, HoldfastTransaction } from './core/client/client.ts'
export { mount, type MountedSystem } from './serve/frameworks/mount-system.ts'
export { fetchHandler, nodeListener } from './core/http/node/mount.ts'
export { safeFetch, type SafeFetchOptions } from './calls/http/safe-fetch.ts'
export type { DatabaseCredentials } from './core/db/postgres/credentials.ts'
export type { RespondOnceOptions } from './core/routes/respond-once.ts'
export type { RouteResponse } from './core/routes/route-response.ts'
export { serve, type ServeOptions } from './serve/serve.ts'
export { guardClient } from './services/sql-clients/guard-client.ts'
export type { ApplicationLogger } from './core/telemetry/process/application-log.ts'
export type { ErrorContext, ErrorListener } from './core/telemetry/process/error-hook.ts'
export type { InstrumentListeners } from './core/telemetry/process/instruments.ts'
export {
  type MutualTlsNetwork,
  mutualTlsNetwork,
  type MutualTlsOptions,
} from './calls/tls/tls-network.ts'
export { type RunningWorker, startWorker, type WorkerOptions } from './core/worker/start-worker.ts'
export { type Fetch, type FetchPolicy, wrapFetch } from './calls/wrap/wrap-fetch.ts'
export { wrap } from './calls/wrap/wrap.ts'
export { classifyHttpError } from './calls/client/classify-http-error.ts'
export type { AttemptContext, Wrapped, WrappedFunction } from './calls/client/wrap.ts'
export type { ErrorClass, ErrorClassification } from './core/http/status.ts'
export type { Emitted, OnceResult } from './core/transaction/external-transaction.ts'
export type { AccessMode, PublicOptions } from './services/context/service-context.ts'
export { fence } from './core/db/leases/fence.ts'
export type { EtcdOptions } from './extensions/leaders/declarations/settings.ts'
export type { RunningSystem } from './services/host/run-system.ts'
export type {
  CredentialsContext,
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from './calls/model/external-credentials.ts'
export type { Risk } from './core/model/jobs/work-filter.ts'
export type { TransactionFunction } from './core/model/own-client.ts'
export type { ServiceSnapshot } from './core/metrics/snapshot.ts'
export type { FailedWork, TelemetryEvent, TelemetryListener } from './core/telemetry/events.ts'
export type {
  FinishedSpan,
  SpanAttributes,
  SpanKind,
  SpanLink,
  SpanListener,
} from './core/telemetry/span.ts'
export type { LogLevel, LogListener, LogRecord } from './core/telemetry/log.ts'
export type { BrokerFactory } from './core/events/transport/broker.ts'
export type { IncomingRequest } from './core/base/world/network.ts'
