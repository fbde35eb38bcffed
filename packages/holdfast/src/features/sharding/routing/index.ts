/**
 * Sharding: buckets, their owners, the directory and the router (docs/build/sharding.md).
 */
export { bucketOf, bucketSql } from './bucket.ts'
export { formatBuckets, parseBuckets } from './bucket-ranges.ts'
export {
  type BucketTable,
  bucketTablesOf,
  FRAMEWORK_TABLES,
  MOVED_FEATURES,
  quoteTable,
  STREAM_BUCKET_TABLES,
} from './bucket-tables.ts'
export {
  type BucketOwnership,
  type BucketState,
  lockBuckets,
  publishRoutes,
  readDirectory,
  readOwnership,
  type Route,
  writeOwnership,
} from './ownership.ts'
export { checkShards, joinShards, type ShardDatabase, verifyUnsharded } from './membership.ts'
export { addBindings, deleteHeldBindings, readHeldBindings } from './key-bindings.ts'
export { ShardSet } from './router.ts'
export { isSeedRow } from './seed-rows.ts'
export type { ShardLink } from './shard-link.ts'
export { IS_SERVICE_RELATION_SQL, SERVICE_ROLES_SQL } from './service-relations.ts'
export {
  findKeyColumnProblems,
  findUndeclaredTables,
  readKeyLengthMax,
  recordShardedTables,
  verifyShardTables,
} from './table-check.ts'
export {
  assignBuckets,
  findMisplacedJob,
  findUnassignedProblems,
  prepareUnassignedRows,
  syncUnassignedInbox,
} from './unassigned.ts'
export { verifyStreamBuckets } from './unassigned-streams.ts'
