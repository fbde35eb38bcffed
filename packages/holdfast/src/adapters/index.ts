/**
 * Implementations for real infrastructure: HTTP, PostgreSQL, PGlite, SQL clients, brokers and DNS.
 *
 * Adapters that need an optional dependency are not exported here. They have their own package
 * entry points. Importing this file loads every feature, so `node.ts` imports the modules directly.
 */
export { type InternalServeOptions, WRAP_NETWORK } from './internal-options.ts'
export { fetchHandler, nodeListener, NodeRequest } from './http/mount.ts'
export { httpNetwork, NETWORK_CONSTANTS } from './http/network.ts'
export { formatOrigin } from './http/origin.ts'
export { inspectCertificate, inspectKafka, loadKafkaHistory } from './inspect.ts'
export { kafkaGuarantees } from './kafka/guarantees.ts'
export { findRisks, findUnsafeSettings, listTopics } from './kafka/topics.ts'
export {
  connectService,
  listenUrlOf,
  replicationUrlOf,
  missingDatabaseError,
  nodeWorld,
  postgresOptionsOf,
  replicaOptionsOf,
  fitPoolSizeOf,
} from './node.ts'
export { pgliteManifest, pgliteVersion } from './pglite/locate-package.ts'
export { FileLock } from './pglite/file-lock.ts'
export { connectPglite } from './pglite/pglite.ts'
export { connectPostgres } from './postgres/pool.ts'
export type { DatabaseCredentials } from './postgres/credentials.ts'
export { findListenProblem } from './postgres/listen-url.ts'
export { detectPoolerMode, type PoolerMode } from './postgres/pooler-mode.ts'
export { REDIS_STREAMS } from './redis/guarantees.ts'
export { isPool, readPool } from './application-pool.ts'
export { CONNECTION_LIMITS_SQL, connectionsPerInstance } from './postgres/pool-size.ts'
export { configOf, interceptServe, serve, type ServeOptions } from './serve.ts'
export { getArrayRowParser } from './sql-clients/array-row-parsers.ts'
export { guardPgPools } from './sql-clients/guard-pg-pools.ts'
export { generateRedisPermissions } from './redis/permissions.ts'
export { installExtensions, librariesFor } from './pglite/extensions.ts'
export type { InstrumentListeners } from './telemetry/instruments.ts'
export { toLineFields } from './telemetry/stdout-log.ts'
export { EtcdClient, fieldOf } from './etcd/client.ts'
export {
  interceptProcess,
  type SimulatedProcess,
  type SimulatedWorker,
} from './simulated-process.ts'
export { createErrorHook } from './telemetry/error-hook.ts'
export { inProcessNetwork } from './http/in-process-network.ts'
export { startWorker } from './worker.ts'
export { assembleHost } from './assemble-host.ts'
export { createHoldfast, type Holdfast, serviceOfSubject } from './holdfast.ts'
export { openServiceNetworks } from './service-networks.ts'
export { importInMainRealm, mainRealm } from './main-realm.ts'
export { importOptional, resolveOptional } from './optional-module.ts'
export { assertRunsOnNode } from './runtime-check.ts'
export { connectIdle, type DatabaseOptions } from './connect.ts'
export { loadConsoleFiles } from './console-files.ts'
export { withinLimit } from './frameworks/forward.ts'
export { Semaphore } from './postgres/semaphore.ts'
