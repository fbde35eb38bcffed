/**
 * Attaches sharding to a service.
 */
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import { SHARD_OPERATIONS } from './admin-operations.ts'
import { measureDirectory } from './measure-directory.ts'
import { verifyWaitingJobs } from './routing/unassigned.ts'
import { MOVED_TABLES } from './routing/bucket-tables.ts'
import { verifyShardTables } from './routing/table-check.ts'
import { verifyStreamBuckets } from './routing/unassigned-streams.ts'
import { verifyUnsharded } from './routing/membership.ts'
import { ShardedDatabases } from './sharded-databases.ts'
import { SHARDING_MIGRATIONS } from './tables.ts'

/** Shards, and moves of buckets between them. */
export const shardingExtension: ServiceExtension = {
  name: 'sharding',
  isUsedBy: ({ service }) => service.db.sharding !== undefined,
  requires: MOVED_TABLES,
  migrations: SHARDING_MIGRATIONS,
  gauges({ shards = [] }, report) {
    const directory = shards[0]?.database?.directory
    const buckets = new Map(Object.entries(directory?.buckets ?? {}))
    for (const { name: shard, load, database } of shards) {
      report('shardUp', Number(database !== undefined), { shard })
      report('shardRate', load.operationsPerSecond, { shard })
      report('shardConcurrency', load.concurrency, { shard })
      if (directory !== undefined) report('shardBuckets', buckets.get(shard) ?? 0, { shard })
    }
    for (const [state, count] of Object.entries(directory?.moves ?? {}))
      report('shardMoves', count, { state })
  },
  operations: SHARD_OPERATIONS,
  openDatabases(options, createWorker) {
    const { sharding } = options.service.db
    return sharding && new ShardedDatabases(options, sharding, createWorker)
  },
  attach: ({ service, database, shards, shard }) => ({
    async afterMigrations({ newer }) {
      if (shards === undefined) return verifyUnsharded(service, database)
      await verifyShardTables(service, database, { hasNewerMigrations: newer.length > 0 })
      await verifyWaitingJobs({ service, database })
      return verifyStreamBuckets(service, database)
    },
    async measure(timeoutMs) {
      const hasDirectory = shards !== undefined && shard === shards.all[0]?.name
      return hasDirectory ? { directory: await measureDirectory(database, timeoutMs) } : {}
    },
  }),
}
