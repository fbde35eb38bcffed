/**
 * The state of one instance of a service at one moment, as plain JSON. It adds to that of a worker.
 */
import type { WorkerSnapshot, WorkSnapshot } from '../../core/metrics/snapshot.ts'
import type { BreakerCounts } from '../../calls/client/breaker-registry.ts'
import type { ReplicaSnapshot } from '../../extensions/replicas/declarations/replica-snapshot.ts'
import type { ReconciliationStatus } from '../../extensions/reconciliation/declarations/reconciliation-status.ts'
import type { ProjectionStatus } from '../../extensions/event-sourcing/declarations/projection-status.ts'
import type { ShardRate } from '../../extensions/sharding/declarations/shard-rate.ts'
import type { PoolUsage } from '../../core/db/connection.ts'

/** What `ServiceHost.inspect` returns. */
export interface ServiceSnapshot extends WorkerSnapshot {
  /** The requests that this instance is handling. */
  readonly inFlight: number
  /** One entry for each declared call that has a circuit breaker. */
  readonly breakers: readonly BreakerCounts[]
  /** Unset if the service has no read replicas, or is not ready. */
  readonly replicas?: readonly ReplicaSnapshot[]
  /**
   * Totals since this instance started, for the service's own objectives and for the lag objectives
   * of its subscribers. Add up their increases across instances and services.
   */
  readonly objectives: readonly ObjectiveCounts[]
  readonly database?: DatabaseSnapshot
  /** Present for a sharded service. `pool` and `database` are then the totals of its shards. */
  readonly shards?: readonly ShardSnapshot[]
}

/** The part of a `ServiceSnapshot` that its databases provide. */
export type DatabasesSnapshot = WorkerSnapshot & Pick<ServiceSnapshot, 'database' | 'shards'>

/** The state in a service's database, with that of its extensions. It can be up to 10 seconds old. */
export interface DatabaseSnapshot extends WorkSnapshot {
  /** Present for the first shard of a sharded service. */
  readonly directory?: DirectorySnapshot
  /** One entry for each declared reconciliation. Unset if there is none. */
  readonly reconciliations?: readonly ReconciliationStatus[]
  /** One entry for each declared or stored version. Unset if no projection is declared. */
  readonly projections?: readonly ProjectionStatus[]
  /** One entry for each declared stream. Unset if there is none. */
  readonly streams?: readonly StreamCounts[]
  /** One entry for each declared follower. Unset if there is none. */
  readonly followers?: readonly FollowerSnapshot[]
  /** One entry for each Kafka topic that is consumed, or published for other programs. Unset without Kafka. */
  readonly topics?: readonly TopicSnapshot[]
}

/** The distribution of a sharded service's buckets. */
export interface DirectorySnapshot {
  /** The number of buckets of each shard that has any. */
  readonly buckets: Readonly<Record<string, number>>
  /** The unfinished moves. No process runs an interrupted one. */
  readonly moves: Readonly<Record<'running' | 'reverting' | 'interrupted', number>>
}

/** One shard of a service. */
export interface ShardSnapshot {
  readonly name: string
  /** This instance's load on the shard during the last minute. */
  readonly load: ShardRate
  readonly pool?: PoolUsage
  /** Unset if the shard did not respond in time. */
  readonly database?: DatabaseSnapshot
}

/** The events that an instance has counted for one objective. */
export interface ObjectiveCounts {
  readonly name: string
  readonly good: number
  readonly bad: number
}

/** A service's progress in a Kafka topic. */
export interface TopicSnapshot {
  readonly edge: string
  readonly topic: string
  readonly partitions: number
  /** The number of partitions at the first use of the topic, or when an operator last resumed it. */
  readonly acceptedPartitions: number
  /** The offsets that were not consumed a few seconds ago. It is 0 for a published topic. */
  readonly lag: number
  readonly stoppedPartitions: number
  /** Why one of the partitions is stopped. */
  readonly problem: string | null
}

/** The streams of one kind. If there are 10,000 or more, these are lower bounds. */
export interface StreamCounts {
  readonly stream: string
  readonly streams: number
  readonly events: number
  /** The number of events in the longest stream. */
  readonly longest: number
}

/** How far a follower has read the owner's history. */
export interface FollowerSnapshot {
  readonly follower: string
  /** True once the whole history has been applied. Later events arrive through the outbox. */
  readonly isComplete: boolean
  readonly eventsRead: number
  /** The error code, if the most recent page failed. */
  readonly lastError: string | null
}

/** Presents the snapshot of any worker as that of a service, for the tools that show both. */
export function toServiceSnapshot(snapshot: WorkerSnapshot): ServiceSnapshot {
  return { inFlight: 0, breakers: [], objectives: [], ...snapshot }
}
