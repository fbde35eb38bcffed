/**
 * Combines the states of projections on the shards of a service.
 */
import { projectionLabel } from '../declarations/projection.ts'
import type { ProjectionStatus } from '../declarations/projection-status.ts'
import { byNameAndVersion } from './status.ts'

/** A version has the first of these that it has on any shard. */
const PRECEDENCE = ['undeclared', 'failing', 'clearing', 'building', 'new', 'live'] as const

/** Returns one entry per version, which describes the shard that is furthest behind. */
export function combineProjectionStatuses(
  shards: readonly (readonly ProjectionStatus[])[],
): readonly ProjectionStatus[] {
  return [...Map.groupBy(shards.flat(), projectionLabel).values()]
    .map((all) => all.reduce(combine))
    .toSorted(byNameAndVersion)
}

function combine(one: ProjectionStatus, other: ProjectionStatus): ProjectionStatus {
  const isFirst = PRECEDENCE.indexOf(one.status) <= PRECEDENCE.indexOf(other.status)
  return {
    ...(isFirst ? one : other),
    // Each shard chooses the version that its handlers read.
    isServing: one.isServing || other.isServing,
    progress: Math.min(one.progress, other.progress),
    pending: one.pending + other.pending,
    parkedStreams: one.parkedStreams + other.parkedStreams,
    lagMs: Math.max(one.lagMs, other.lagMs),
  }
}
