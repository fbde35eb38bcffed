/**
 * `holdfast/services`: services whose connections are declared, enforced, drawn and observed.
 *
 * Contracts, edges, services and systems are plain values. `serve` runs a whole system, and `mount` runs one inside an
 * application's own server. A service lists the jobs, workflows and subscriptions that `holdfast` declares.
 */
export { type Client, type ClientOptions, createClient } from './calls/create-client.ts'
export type { Call, CallOptions } from './calls/model/call.ts'
export { compensation, type Compensation } from './calls/model/compensation.ts'
export {
  type CallerInput,
  type CallerOutput,
  command,
  type Command,
  contract,
  type Contract,
  type ContractOf,
  type HandlerInput,
  type HandlerOutput,
  query,
  type Query,
} from './calls/model/contract.ts'
export { edge, type Edge, type EdgeOperation, type EdgeOptions } from './calls/model/edge.ts'
export type {
  CredentialsContext,
  CredentialsSource,
  ExternalCredentials,
  IssuedCredentials,
} from './calls/model/external-credentials.ts'
export type { Freshness } from './calls/model/freshness.ts'
export type { Outcome } from './calls/model/outcome.ts'
export {
  mutualTlsNetwork,
  type MutualTlsNetwork,
  type MutualTlsOptions,
} from './calls/tls/tls-network.ts'
export type { IncomingRequest } from './core/base/world/network.ts'
export { fence } from './core/db/leases/fence.ts'
export { fetchHandler, nodeListener } from './core/http/node/mount.ts'
export { type DatabaseDeclaration, type DatabaseOptions, sql } from './core/model/executor.ts'
export { type Principal, type PrincipalOf, requirePrincipal } from './core/model/principal.ts'
export { Refused } from './core/model/refused.ts'
export type { TopicMessage } from './core/model/topic-message.ts'
export { topic } from './extensions/kafka/declarations/topic.ts'
export { campaign, type Campaign, type CampaignOptions } from './extensions/leaders/campaign.ts'
export type { EtcdOptions } from './extensions/leaders/declarations/settings.ts'
export { connectSystem } from './serve/connect-system.ts'
export { mount, type MountedSystem } from './serve/frameworks/mount-system.ts'
export type { ServeOptions } from './serve/serve-options.ts'
export { serve } from './serve/serve.ts'
export type { BrokerFactory } from './services/context/broker-factory.ts'
export type { AccessMode, PublicOptions } from './services/context/service-context.ts'
export type { RunningSystem } from './services/host/run-system.ts'
export type { ServiceSnapshot } from './services/metrics/snapshot.ts'
export type { AuthorizationRule, AuthorizationRules } from './services/model/authorization.ts'
export { client, type ClientDeclaration } from './services/model/client.ts'
export {
  type CommandContext,
  type CompensationContext,
  type CompensationPrepareContext,
  type PrepareContext,
  type QueryContext,
  withCalls,
} from './services/model/operation-handler.ts'
export { service, type Service, type ServiceOptions } from './services/model/service.ts'
export { external, type ExternalService, system, type System } from './services/model/system.ts'
