/**
 * The state of one instance of a service at one moment, as plain JSON. The metrics and the console
 * both read it.
 */
import type { PoolUsage } from '../db/connection.ts'
import type { QueueCounts } from '../queue/measure.ts'
import type { ProjectionStatus } from '../../extensions/event-sourcing/declarations/projection-status.ts'
import type { ReconciliationStatus } from '../../extensions/reconciliation/declarations/reconciliation-status.ts'
import type { ReplicaSnapshot } from '../../extensions/replicas/declarations/replica-snapshot.ts'
import type { ShardRate } from '../../extensions/sharding/declarations/shard-rate.ts'
import type { BreakerCounts } from '../../calls/client/breaker-registry.ts'
import type { OperatorOverride } from '../runtime/active-overrides.ts'

/** What `ServiceHost.inspect` returns. */
export interface ServiceSnapshot {
  readonly service: string
  readonly phase: 'starting' | 'ready' | 'draining' | 'stopped'
  /** The requests that this instance is handling. */
  readonly inFlight: number
  /** One entry for each declared call that has a circuit breaker. */
  readonly breakers: readonly BreakerCounts[]
  /** The operator overrides that this instance enforces. Unset if there are none. */
  readonly overrides?: readonly (OperatorOverride & { readonly hasMatched: boolean })[]
  /** Unset if the connection pool does not report its usage. */
  readonly pool?: PoolUsage
  /** Unset if the service has no read replicas, or is not ready. */
  readonly replicas?: readonly ReplicaSnapshot[]
  /** The leases that this instance holds, such as `leader:reconcile` or `relay:orders>ledger:0`. */
  readonly heldLeases: readonly string[]
  /**
   * Totals since this instance started, for the service's own objectives and for the lag objectives
   * of its subscribers. Add up their increases across instances and services.
   */
  readonly objectives: readonly ObjectiveCounts[]
  /**
   * Unset if the service is not ready or its database did not respond in time. All instances of a
   * service report the same database, so use one instance's value and not the sum.
   */
  readonly database?: DatabaseSnapshot
  /** Present for a sharded service. `pool` and `database` are then the totals of its shards. */
  readonly shards?: readonly ShardSnapshot[]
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

/** The state in a service's database. It can be up to 10 seconds old. */
export interface DatabaseSnapshot {
  /**
   * One entry for each declared event edge and event, in both directions. On an incoming edge it
   * describes the events that a broker delivered and the service has stored for a retry.
   */
  readonly outbox: readonly OutboxSnapshot[]
  /** One entry for each declared or stored name, which is `workflow:NAME` for runs. Unset if there is none. */
  readonly jobs?: readonly (QueueCounts & FailureCounts & { readonly job: string })[]
  /** The due work that no live worker declares, by the name of its job or its edge. Unset if there is none. */
  readonly orphaned?: readonly { readonly name: string; readonly count: number }[]
  /** The unexpired leases of all instances, at most 1,000. */
  readonly leases: readonly LeaseSnapshot[]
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

/** The undelivered events of one type on one edge. From 10,000 on, a count is a lower bound. */
export interface OutboxSnapshot {
  /** Such as `orders>ledger`. */
  readonly edge: string
  /** Such as `orders.placed`. */
  readonly event: string
  /** The events that are due or being retried, without dead letters. */
  readonly pending: number
  /** How long the oldest pending event has been due, or 0 if there is none. */
  readonly lagMs: number
  readonly deadLetters: number
  /** Set if the subscription has a lag objective. Dead letters can be overdue too. */
  readonly overdue?: { readonly objective: string; readonly events: number }
}

/** A lease that some instance holds. */
export interface LeaseSnapshot {
  readonly name: string
  readonly holder: string
  /** The fencing token, in decimal. */
  readonly token: string
  readonly expiresInMs: number
}

/** The failures of the jobs or runs with one name. A business rejection is not a failure. */
export interface FailureCounts {
  /** Those that have failed for good in the last hour, and have not been repaired. It stops at 1,000. */
  readonly recentFailures: number
  /** The schedules whose last slot has an error, or that cannot be evaluated. */
  readonly failingSchedules: number
}
