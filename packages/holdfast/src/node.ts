/**
 * `holdfast/node` runs declared services on Node.js.
 *
 * `serve` runs a whole system, and `mount` runs one inside an application's own server. The other
 * exports are for code that does not otherwise use Holdfast.
 */
// `adapters/index.ts` would load every feature (ADR 0106).
export { campaign, type Campaign, type CampaignOptions } from './adapters/campaign.ts'
export { type Client, type ClientOptions, createClient } from './adapters/client.ts'
export { connect, type ConnectedHoldfast, type ConnectOptions } from './adapters/connect.ts'
export type { EventWriter, Holdfast, HoldfastTransaction } from './adapters/holdfast.ts'
export { mount, type MountedSystem } from './adapters/frameworks/mount-system.ts'
export { fetchHandler, nodeListener } from './adapters/http/mount.ts'
export { safeFetch, type SafeFetchOptions } from './adapters/http/safe-fetch.ts'
export type { DatabaseCredentials } from './adapters/postgres/credentials.ts'
export type { RespondOnceOptions } from './adapters/routes/respond-once.ts'
export type { RouteResponse } from './adapters/routes/route-response.ts'
export { serve, type ServeOptions } from './adapters/serve.ts'
export { guardClient } from './adapters/sql-clients/guard-client.ts'
export type { ApplicationLogger } from './adapters/telemetry/application-log.ts'
export type { ErrorContext, ErrorListener } from './adapters/telemetry/error-hook.ts'
export type { InstrumentListeners } from './adapters/telemetry/instruments.ts'
export {
  type MutualTlsNetwork,
  mutualTlsNetwork,
  type MutualTlsOptions,
} from './adapters/tls/tls-network.ts'
export { type RunningWorker, startWorker, type WorkerOptions } from './adapters/worker.ts'
export { type Fetch, type FetchPolicy, wrapFetch } from './adapters/wrap/wrap-fetch.ts'
export { wrap } from './adapters/wrap/wrap.ts'
export { classifyHttpError } from './rpc/client/classify-http-error.ts'
export type { AttemptContext, Wrapped, WrappedFunction } from './rpc/client/wrap.ts'
export type { ErrorClass, ErrorClassification } from './rpc/protocol/status.ts'
export type { Emitted, OnceResult } from './execution/external-transaction.ts'
export type { AccessMode, PublicOptions } from './execution/context/service-context.ts'
export { fence } from './db/leases/fence.ts'
export type { EtcdOptions } from './host/config/etcd-config.ts'
export type { RunningSystem } from './host/run-system.ts'
export type {
  CredentialsContext,
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from './model/external-credentials.ts'
export type { Risk } from './model/jobs/work-filter.ts'
export type { TransactionFunction } from './model/own-client.ts'
export type { ServiceSnapshot } from './host/metrics/snapshot.ts'
export type { FailedWork, TelemetryEvent, TelemetryListener } from './telemetry/events.ts'
export type {
  FinishedSpan,
  SpanAttributes,
  SpanKind,
  SpanLink,
  SpanListener,
} from './telemetry/span.ts'
export type { LogLevel, LogListener, LogRecord } from './telemetry/log.ts'
export type { BrokerFactory } from './events/broker/broker.ts'
export type { IncomingRequest } from './base/world/network.ts'
