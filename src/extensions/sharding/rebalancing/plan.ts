/**
 * Describes a plan for operators: its moves, the load that it predicts, and what it cannot fix.
 */
import { findUnsplittable, type Finding, type KeyShares } from './findings.ts'
import { type Goal, type Layout, planOwners, sum, sumOn } from './planner.ts'

/** The buckets that go from one shard to another. */
export interface PlannedMove {
  readonly from: string
  readonly to: string
  readonly buckets: readonly number[]
  /** Their fraction of the service's load. */
  readonly share: number
}

/** What one shard holds. `share` is its fraction of the service's load, or 0 without load. */
export interface ShardShare {
  readonly buckets: number
  readonly share: number
}

/** The moves that reach a goal, and their predicted effect. */
export interface Plan {
  /** `buckets` if no load was measured. */
  readonly basis: 'load' | 'buckets'
  readonly moves: readonly PlannedMove[]
  readonly shards: readonly {
    readonly name: string
    readonly before: ShardShare
    readonly after: ShardShare
  }[]
  /** The problems that remain afterward. */
  readonly findings: readonly Finding[]
}

/** Plans the moves for a goal. @throws HF_USAGE (effect none) if the goal cannot be reached. */
export function createPlan(layout: Layout, keys: KeyShares, goal: Goal): Plan {
  const planned = planOwners(layout, goal)
  const total = sum(layout.loads)
  const shares = layout.loads.map((load) => (total === 0 ? 0 : load / total))
  const shareOf = (name: string, owners: readonly string[]): ShardShare => ({
    buckets: owners.filter((owner) => owner === name).length,
    share: sumOn(name, owners, shares),
  })
  const moves = listMoves(layout, planned, shares)
  return {
    basis: total === 0 ? 'buckets' : 'load',
    moves,
    shards: layout.shards.map((name) => ({
      name,
      before: shareOf(name, layout.owners),
      after: shareOf(name, planned),
    })),
    findings: findUnsplittable({ ...layout, owners: planned }, keys, {
      isPlanned: moves.length > 0,
    }),
  }
}

/** The lighter moves come first, so that a shard is cleared before a hot bucket arrives. */
function listMoves(
  { shards, owners }: Layout,
  planned: readonly string[],
  shares: readonly number[],
): PlannedMove[] {
  const moved = [...owners.keys()].filter((bucket) => owners[bucket] !== planned[bucket])
  const moves = shards.flatMap((from) => {
    const leaving = moved.filter((bucket) => owners[bucket] === from)
    return shards.map((to) => {
      const buckets = leaving.filter((bucket) => planned[bucket] === to)
      return { from, to, buckets, share: sum(buckets.map((bucket) => shares[bucket] ?? 0)) }
    })
  })
  const weight = ({ share, buckets }: PlannedMove): number => share / buckets.length
  return moves.filter(({ buckets }) => buckets.length > 0).toSorted((a, b) => weight(a) - weight(b))
}
