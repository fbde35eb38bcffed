/**
 * Implementations for real infrastructure: HTTP, PostgreSQL, PGlite, SQL clients, brokers and DNS.
 *
 * Adapters that need an optional dependency are not exported here. They have their own package
 * entry points.
 */
export { campaign, type Campaign, type CampaignOptions } from './campaign.ts'
export { type InternalServeOptions, WRAP_NETWORK } from './internal-options.ts'
export { fetchHandler, nodeListener } from './http/mount.ts'
export { httpNetwork, NETWORK_CONSTANTS } from './http/network.ts'
export { formatOrigin } from './http/origin.ts'
export { inspectCertificate, inspectKafka, inspectNats, loadKafkaHistory } from './inspect.ts'
export { kafkaGuarantees } from './kafka/guarantees.ts'
export { findRisks, findUnsafeSettings, listTopics } from './kafka/topics.ts'
export { natsGuarantees } from './nats/guarantees.ts'
export {
  connectService,
  replicationUrlOf,
  missingDatabaseError,
  nodeWorld,
  outbox,
  postgresOptionsOf,
  replicaOptionsOf,
  fitPoolSizeOf,
} from './node.ts'
export { pgliteManifest, pgliteVersion } from './pglite/locate-package.ts'
export { FileLock } from './pglite/file-lock.ts'
export { connectPglite } from './pglite/pglite.ts'
export { connectPostgres, ensureDatabase } from './postgres/pool.ts'
export type { DatabaseCredentials } from './postgres/credentials.ts'
export { detectPoolerMode, type PoolerMode } from './postgres/pooler-mode.ts'
export { REDIS_STREAMS } from './redis/guarantees.ts'
export { createServiceHost } from './service-host.ts'
export { isPool, readPool, type RunningWorker, startWorker, type WorkerOptions } from './worker.ts'
export { CONNECTION_LIMITS_SQL, connectionsPerInstance } from './postgres/pool-size.ts'
export { configOf, interceptServe, serve, type ServeOptions } from './serve.ts'
export { getArrayRowParser } from './sql-clients/array-row-parsers.ts'
export { fromPg, fromPglite, fromPrisma } from './sql-clients/from-client.ts'
export { guardClient } from './sql-clients/guard-client.ts'
export { guardPgPools } from './sql-clients/guard-pg-pools.ts'
export {
  type MutualTlsNetwork,
  mutualTlsNetwork,
  type MutualTlsOptions,
} from './tls/tls-network.ts'
export { type Fetch, type FetchPolicy, wrapFetch } from './wrap/wrap-fetch.ts'
export { safeFetch, type SafeFetchOptions } from './http/safe-fetch.ts'
export { wrap } from './wrap/wrap.ts'
export { generateNatsPermissions } from './nats/permissions.ts'
export { generateRedisPermissions } from './redis/permissions.ts'
export { installExtensions, librariesFor } from './pglite/extensions.ts'
export { createClient } from './client.ts'
export type { InstrumentListeners } from './telemetry/instruments.ts'
export { toLineFields } from './telemetry/stdout-log.ts'
export { mount, type MountedSystem } from './frameworks/mount-system.ts'
export { EtcdClient, fieldOf } from './etcd/client.ts'
export { assembleHost } from './assemble-host.ts'
export { jobsIn, standaloneWork, type StandaloneWork, workflowsIn } from './jobs-in.ts'
export { openServiceNetworks } from './service-networks.ts'
