/**
 * The planner decides which buckets move to which shard. It is a pure function.
 *
 * A bucket that can keep a shard busy on its own gets a shard to itself. Heavy buckets are then
 * placed largest first, and the remaining ones even out the difference. Those are taken in the order
 * of their numbers and not by their load: buckets that were chosen for having been busy by chance
 * would carry less load afterward than predicted.
 *
 * Invariants:
 *   buckets-move-at-most-once: A bucket moves at most once, and never to a shard that is drained or reserved for
 *     another.
 *   plans-drain-and-isolate: A drained shard ends without buckets, and an isolated bucket ends alone on its shard.
 *   small-improvements-are-not-planned: Unless `plans-drain-and-isolate` requires moves, a plan is empty if it would
 *     improve the balance by less than the tolerance or the sampling error, and it never makes the busiest shard busier
 *     by more.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, usageError } from '../../../core/base/errors/error.ts'

/** The current state of a sharded service. */
export interface Layout {
  /** All configured shards, including empty ones. */
  readonly shards: readonly string[]
  /** The shard of each bucket. */
  readonly owners: readonly string[]
  /** The load of each bucket, scaled so that the sum is the number of measured operations. */
  readonly loads: readonly number[]
  /** The buckets that an operator has isolated. Their shards are reserved for them. */
  readonly isolated: readonly number[]
}

/** What a plan must achieve. */
export type Goal =
  | { readonly kind: 'rebalance'; readonly drain: readonly string[] }
  | { readonly kind: 'isolate'; readonly bucket: number; readonly to: string | undefined }
  | { readonly kind: 'move'; readonly buckets: readonly number[]; readonly to: string }

/** Differences below this fraction of a shard's fair share are not worth a move. */
export const TOLERANCE = 0.1

/** The fewest operations from which a bucket's or a key's share is taken seriously. */
export const SIGNIFICANT_OPERATIONS = 20

/**
 * This many operations are assumed in addition, spread over all buckets. Without traffic the plan
 * therefore balances the number of buckets, and a few requests do not decide it.
 */
const ASSUMED_OPERATIONS = 20

/** A bucket is heavy from this fraction of a shard's fair share. */
const HEAVY_RATIO = 0.05

interface Bucket {
  readonly number: number
  readonly owner: string
  readonly weight: number
  readonly isHeavy: boolean
}

/**
 * Returns the shard of each bucket after the plan.
 *
 * @throws HF_USAGE (effect none) if the goal names an unknown shard or bucket, or leaves no shard
 *   for some buckets.
 */
export function planOwners(layout: Layout, goal: Goal): string[] {
  checkGoal(layout, goal)
  if (goal.kind === 'move') {
    const moved = new Set(goal.buckets)
    return layout.owners.map((owner, bucket) => (moved.has(bucket) ? goal.to : owner))
  }
  const drained = goal.kind === 'rebalance' ? goal.drain : []
  const usable = layout.shards.filter((shard) => !drained.includes(shard))
  const buckets = weigh(layout, usable.length)
  const placement = new Placement(buckets, usable)
  const requested = goal.kind === 'isolate' ? goal.bucket : undefined
  for (const bucket of buckets) {
    if (bucket.number !== requested && layout.isolated.includes(bucket.number))
      placement.dedicate(bucket, drained.includes(bucket.owner) ? undefined : bucket.owner)
  }
  if (goal.kind === 'isolate') {
    placement.dedicate(at(buckets, goal.bucket), goal.to)
    return placement.finish('only displaced')
  }
  const isRequired = placement.hasDisplaced()
  placement.dedicateDominant()
  const owners = placement.finish('all')
  return isRequired || isWorthwhile(layout, buckets, owners) ? owners : [...layout.owners]
}

/** Assigns buckets to shards: first those that get a shard to themselves, and then the others. */
class Placement {
  readonly #owners: string[]
  /** Heavy buckets by falling weight, and then the others by falling number. */
  #remaining: readonly Bucket[]
  #shared: readonly string[]

  constructor(buckets: readonly Bucket[], shards: readonly string[]) {
    const rank = ({ isHeavy, weight }: Bucket): number => (isHeavy ? weight : 0)
    this.#owners = buckets.map(({ owner }) => owner)
    this.#remaining = buckets.toSorted((a, b) => rank(b) - rank(a) || b.number - a.number)
    this.#shared = shards
  }

  /** Gives a bucket the named shard, or else the one that takes the fewest moves. */
  dedicate(bucket: Bucket, named: string | undefined): void {
    const others = this.#remaining.filter((each) => each !== bucket)
    const cost = (shard: string): number =>
      others.filter(({ owner }) => owner === shard).length + Number(shard !== bucket.owner)
    if (this.#shared.length < (others.length > 0 ? 2 : 1)) {
      throw new HoldfastError('HF_USAGE', {
        detail: `bucket ${bucket.number} cannot have a shard to itself, because no shard would be left for the other buckets`,
        fix: 'Add a shard, or release an isolated key with `holdfast shards isolate <key> --release`.',
      })
    }
    const shard = named ?? minBy(this.#shared, cost)
    this.#owners[bucket.number] = shard
    this.#remaining = others
    this.#shared = this.#shared.filter((each) => each !== shard)
  }

  /** Gives a shard to each bucket that has about a shard's fair share of the load, or more. */
  dedicateDominant(): void {
    for (const bucket of this.#remaining) {
      const isDominant = bucket.isHeavy && bucket.weight >= (1 - TOLERANCE) * this.#fairShare()
      if (!isDominant || this.#shared.length < 2) return
      this.dedicate(bucket, undefined)
    }
  }

  /** True if a bucket has to move, because its shard is drained or reserved. */
  hasDisplaced(): boolean {
    return this.#remaining.some(({ owner }) => !this.#shared.includes(owner))
  }

  /** Places the remaining buckets, and returns the shard of every bucket. */
  finish(movable: 'all' | 'only displaced'): string[] {
    const fair = this.#fairShare()
    const bins = this.#shared.map((shard): Bin => ({ shard, total: 0, heavy: 0 }))
    const binOf = new Map(bins.map((bin) => [bin.shard, bin]))
    for (const bucket of this.#remaining) addTo(binOf.get(bucket.owner), bucket, 1)
    for (const bucket of this.#remaining) {
      const source = binOf.get(bucket.owner)
      if (source !== undefined && movable !== 'all') continue
      const target = chooseBin(bins, bucket, source, fair)
      addTo(source, bucket, -1)
      addTo(target, bucket, 1)
      this.#owners[bucket.number] = target.shard
    }
    return this.#owners
  }

  #fairShare(): number {
    return sum(this.#remaining.map(({ weight }) => weight)) / this.#shared.length
  }
}

/** The weight on one shard, and the part of it that is in heavy buckets. */
interface Bin {
  readonly shard: string
  total: number
  heavy: number
}

function addTo(bin: Bin | undefined, { weight, isHeavy }: Bucket, sign: 1 | -1): void {
  if (bin === undefined) return
  bin.total += sign * weight
  if (isHeavy) bin.heavy += sign * weight
}

/** `source` is unset if the bucket cannot stay where it is. */
function chooseBin(
  bins: readonly Bin[],
  { weight, isHeavy }: Bucket,
  source: Bin | undefined,
  fair: number,
): Bin {
  // Filling one shard after the other keeps the buckets of a move in ranges.
  const withRoom = isHeavy ? undefined : bins.find(({ total }) => total + weight <= fair)
  const target = withRoom ?? minBy(bins, ({ total }) => total)
  if (source === undefined) return isHeavy ? minBy(bins, ({ heavy }) => heavy) : target
  if (source.total - weight / 2 >= fair && isLower(target.total + weight, source.total))
    return target
  // A shard with too many heavy buckets gives one away, and the receiver passes light ones on.
  const coolest = minBy(bins, ({ heavy }) => heavy)
  const isCrowded = isHeavy && source.heavy > fair
  return isCrowded && isLower(coolest.heavy + weight, source.heavy) ? coolest : source
}

/** The margin keeps a rounding error from making two equal shards exchange a bucket. */
function isLower(after: number, before: number): boolean {
  return after < before * (1 - 1e-9)
}

function weigh({ owners, loads }: Layout, shardCount: number): Bucket[] {
  const heavyLoad = Math.max(SIGNIFICANT_OPERATIONS, (HEAVY_RATIO * sum(loads)) / shardCount)
  return owners.map((owner, number) => {
    const load = loads[number] ?? 0
    const weight = load + ASSUMED_OPERATIONS / owners.length
    return { number, owner, weight, isHeavy: load >= heavyLoad }
  })
}

function isWorthwhile(
  { shards, owners: current, loads, isolated }: Layout,
  buckets: readonly Bucket[],
  planned: readonly string[],
): boolean {
  if (isolated.some((bucket) => planned[bucket] !== current[bucket])) return true
  const open = shards.filter((shard) => !isolated.some((bucket) => current[bucket] === shard))
  const weights = buckets.map(({ weight }) => weight)
  const before = open.map((shard) => sumOn(shard, current, weights))
  const after = open.map((shard) => sumOn(shard, planned, weights))
  const measured = sum(open.map((shard) => sumOn(shard, current, loads))) / open.length
  // Two standard deviations of the difference between two shards with the same Poisson arrivals.
  const samplingError = 2 * Math.sqrt(2 * measured)
  const threshold = Math.max((TOLERANCE * sum(before)) / open.length, samplingError)
  const rise = Math.max(...after) - Math.max(...before)
  return rise <= threshold && Math.min(...after) - Math.min(...before) - rise > threshold
}

function checkGoal({ shards, owners, isolated }: Layout, goal: Goal): void {
  const named = goal.kind === 'rebalance' ? goal.drain : goal.to === undefined ? [] : [goal.to]
  const unknown = named.find((shard) => !shards.includes(shard))
  if (unknown !== undefined)
    throw usageError(`unknown shard '${unknown}'. Shards: ${shards.join(', ')}`)
  if (goal.kind === 'rebalance') {
    if (shards.every((shard) => named.includes(shard)))
      throw usageError('at least one shard must remain')
    return
  }
  const buckets = goal.kind === 'move' ? goal.buckets : [goal.bucket]
  const invalid = buckets.find((bucket) => owners[bucket] === undefined)
  if (invalid !== undefined)
    throw usageError(`there is no bucket ${invalid}. Buckets: 0 to ${owners.length - 1}`)
  const holder = isolated.find((bucket) => owners[bucket] === goal.to)
  if (holder !== undefined && buckets.some((bucket) => bucket !== holder)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the shard '${goal.to}' is reserved for the isolated bucket ${holder}`,
      fix: 'Choose another shard, or run `holdfast shards isolate <key> --release` first.',
    })
  }
}

/** Adds up the values of the buckets that are on one shard. */
export function sumOn(shard: string, owners: readonly string[], values: readonly number[]): number {
  return sum(values.filter((_value, bucket) => owners[bucket] === shard))
}

/** Adds up numbers. */
export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function minBy<Item>(items: readonly Item[], measure: (item: Item) => number): Item {
  const values = items.map((item) => measure(item))
  return at(items, values.indexOf(Math.min(...values)))
}

function at<Item>(items: readonly Item[], index: number): Item {
  const item = items[index]
  assert(item !== undefined, 'a plan needs at least one shard, and its buckets must exist')
  return item
}
