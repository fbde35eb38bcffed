/**
 * Diagnoses uneven load, and says whether moving buckets can help.
 *
 * Invariant:
 *   findings-never-name-keys: A finding names buckets and shards but never a key, so that anyone may read it.
 */
import {
  type Layout,
  planOwners,
  SIGNIFICANT_OPERATIONS,
  sum,
  sumOn,
  TOLERANCE,
} from './planner.ts'

/** One problem with a shard or with the distribution of the load. */
export interface Finding {
  /**
   * - `unavailable`: the shard is down or misconfigured.
   * - `unbalanced`: a rebalance would improve the distribution.
   * - `hot-key`: one key causes a shard's worth of load.
   * - `hot-bucket`: several keys that share a bucket do.
   */
  readonly kind: 'unavailable' | 'unbalanced' | 'hot-key' | 'hot-bucket'
  readonly shard: string
  /** `null` for `unavailable` and `unbalanced`. */
  readonly bucket: number | null
  readonly canMovingHelp: boolean
  readonly message: string
}

/** For each bucket with a hot key, the fraction of its operations that its hottest key causes. */
export type KeyShares = ReadonlyMap<number, number>

/** Returns all problems of the current layout. */
export function diagnose(layout: Layout, keys: KeyShares): Finding[] {
  return [...findUnbalanced(layout), ...findUnsplittable(layout, keys)]
}

/**
 * Finds the buckets that have about a shard's fair share of the load or more, or half of it all.
 * `isPlanned` says that the layout is the result of moves that have not been made yet.
 */
export function findUnsplittable(
  layout: Layout,
  keys: KeyShares,
  { isPlanned }: { readonly isPlanned: boolean } = { isPlanned: false },
): Finding[] {
  const { shards, owners, loads } = layout
  const total = sum(loads)
  const fair = total / Math.max(2, shards.length)
  const threshold = Math.max(SIGNIFICANT_OPERATIONS, (1 - TOLERANCE) * fair)
  return owners.flatMap((shard, bucket): Finding[] => {
    const load = loads[bucket] ?? 0
    if (load < threshold) return []
    const keyShare = keys.get(bucket) ?? 0
    const isOneKey = keyShare > 0.5
    const others = sumOn(shard, owners, loads) - load
    const canMovingHelp = others > TOLERANCE * load
    const problem = isOneKey
      ? `A single key in bucket ${bucket} causes ${percent((keyShare * load) / total)} of the load.`
      : `Several keys that share bucket ${bucket} cause ${percent(load / total)} of the load.`
    const separable = `can separate the bucket from the other load on '${shard}', but cannot reduce its own.`
    const alone = isPlanned
      ? `After these moves, '${shard}' will have almost no other load.`
      : `Moving cannot help, because '${shard}' has almost no other load.`
    const limit = canMovingHelp ? `${isPlanned ? 'Further moves' : 'Moves'} ${separable}` : alone
    const advice = isOneKey
      ? "If that is too much for one server, limit the key's rate, cache its reads or use a finer shard key."
      : 'A bucket cannot be split. If that is too much for one server, limit their rate or cache their reads.'
    const kind = isOneKey ? 'hot-key' : 'hot-bucket'
    return [{ kind, shard, bucket, canMovingHelp, message: `${problem} ${limit} ${advice}` }]
  })
}

function findUnbalanced(layout: Layout): Finding[] {
  const { shards, owners, loads, isolated } = layout
  // With every shard reserved, for example after one was removed, there is nothing to balance.
  if (isolated.length >= shards.length) return []
  const planned = planOwners(layout, { kind: 'rebalance', drain: [] })
  // With little load the planner balances the number of buckets, so the load would not explain it.
  const measures = [
    ...(sum(loads) < SIGNIFICANT_OPERATIONS ? [] : [{ unit: 'load', values: loads }]),
    { unit: 'buckets', values: owners.map(() => 1) },
  ]
  const [relieved] = measures.flatMap(({ unit, values }) => {
    const shareOf = (shard: string, of: readonly string[]): number =>
      sumOn(shard, of, values) / sum(values)
    return shards
      .map((shard) => ({
        shard,
        unit,
        before: shareOf(shard, owners),
        after: shareOf(shard, planned),
      }))
      .filter(({ before, after }) => after < before && percent(after) !== percent(before))
      .toSorted((a, b) => b.before - a.before)
  })
  if (relieved === undefined) return []
  const { shard, unit, before, after } = relieved
  const message =
    `The shard '${shard}' has ${percent(before)} of the ${unit}, and would have ${percent(after)} after a rebalance. ` +
    `To see the moves, run \`holdfast shards rebalance --dry-run\`.`
  return [{ kind: 'unbalanced', shard, bucket: null, canMovingHelp: true, message }]
}

function percent(ratio: number): string {
  return `${Math.round(100 * ratio)}%`
}
