/**
 * Combines the directory and the measured load into what operators see and what the planner needs.
 */
import type { Load } from '../load/load-store.ts'
import type { Move } from '../moves/move.ts'
import { diagnose, type Finding, type KeyShares } from './findings.ts'
import type { ShardHealth, ShardProbe } from './health.ts'
import { type Layout, SIGNIFICANT_OPERATIONS, sum, sumOn } from './planner.ts'

/** What counts as load: the number of operations, or the time that they took. */
export const MEASURES = ['operations', 'time'] as const

/** One of `MEASURES`. */
export type Measure = (typeof MEASURES)[number]

/** What is stored about a service's shards. */
export interface Observation extends Omit<Layout, 'loads'> {
  readonly load: Load
}

/** The state of a sharded service. Load is attributed to the shard that owns its bucket now. */
export interface ShardStatus {
  readonly service: string
  /** The time during which load was measured. It is 0 if there was none. */
  readonly measuredMs: number
  readonly shards: readonly ShardSummary[]
  /** By bucket number. */
  readonly buckets: readonly { readonly shard: string; readonly operationsPerSecond: number }[]
  readonly hotKeys: readonly HotKey[]
  readonly findings: readonly Finding[]
  /** The unfinished moves, and then the most recent ones. */
  readonly moves: readonly Move[]
}

/** One shard. */
export interface ShardSummary {
  readonly name: string
  readonly health: ShardHealth
  readonly buckets: number
  readonly operationsPerSecond: number
  /** The mean duration of an operation, or `null` without load. */
  readonly meanMs: number | null
  /** Its fraction of the service's load. */
  readonly share: number
  /** The isolated bucket for which it is reserved. */
  readonly reservedFor: number | null
}

/** One of the most frequent keys. The numbers are lower bounds. */
export interface HotKey {
  readonly key: string
  readonly bucket: number
  readonly shard: string
  readonly operationsPerSecond: number
  /** Its fraction of the service's operations. */
  readonly share: number
}

/** Keys below this fraction of all operations are not listed. */
const HOT_KEY_SHARE_MIN = 0.01

/** Returns the planner's input. */
export function toLayout({ load, ...layout }: Observation, measure: Measure): Layout {
  const operations = byBucket(layout.owners, load, 'operations')
  const busyMs = byBucket(layout.owners, load, 'busyMs')
  if (measure === 'operations' || sum(busyMs) === 0) return { ...layout, loads: operations }
  const scale = sum(operations) / sum(busyMs)
  return { ...layout, loads: busyMs.map((ms) => ms * scale) }
}

/** Returns how much of each bucket's load is caused by its hottest key. */
export function toKeyShares({ buckets, keys }: Load): KeyShares {
  // The hottest key of a bucket comes last, and so replaces the others.
  return new Map(
    keys.toReversed().map(({ bucket, operations }) => {
      const all = buckets.find((each) => each.bucket === bucket)?.operations ?? operations
      return [bucket, operations / all]
    }),
  )
}

/** Describes the shards, their load and their problems. */
export function summarize(
  observation: Observation,
  measure: Measure,
  probes: ReadonlyMap<string, ShardProbe>,
): Omit<ShardStatus, 'service' | 'moves'> {
  const { owners, isolated, load } = observation
  const layout = toLayout(observation, measure)
  const operations = byBucket(owners, load, 'operations')
  const busyMs = byBucket(owners, load, 'busyMs')
  const total = sum(operations)
  // A sample of a few milliseconds, as at a shutdown, would show an absurd rate.
  const perSecond = (count: number): number => count / Math.max(1, load.durationMs / 1_000)
  const shards = observation.shards.map((name): ShardSummary => {
    const count = sumOn(name, owners, operations)
    return {
      name,
      health: probes.get(name)?.health ?? 'down',
      buckets: owners.filter((owner) => owner === name).length,
      operationsPerSecond: perSecond(count),
      meanMs: count === 0 ? null : sumOn(name, owners, busyMs) / count,
      share: total === 0 ? 0 : sumOn(name, owners, layout.loads) / total,
      reservedFor: isolated.find((bucket) => owners[bucket] === name) ?? null,
    }
  })
  const unavailable = [...probes.values()].flatMap(({ finding }) => finding ?? [])
  return {
    measuredMs: load.durationMs,
    shards,
    buckets: owners.map((shard, bucket) => ({
      shard,
      operationsPerSecond: perSecond(operations[bucket] ?? 0),
    })),
    hotKeys: load.keys
      .filter(
        (each) => each.operations >= Math.max(SIGNIFICANT_OPERATIONS, HOT_KEY_SHARE_MIN * total),
      )
      .map(({ key, bucket, operations: count }) => ({
        key,
        bucket,
        shard: owners[bucket] ?? '',
        operationsPerSecond: perSecond(count),
        share: count / total,
      })),
    // The load says little while a shard is unavailable, and no bucket can move to it or from it.
    findings: unavailable.length > 0 ? unavailable : diagnose(layout, toKeyShares(load)),
  }
}

function byBucket(owners: readonly string[], load: Load, field: 'operations' | 'busyMs'): number[] {
  const values = new Map(load.buckets.map((each) => [each.bucket, each[field]]))
  return owners.map((_owner, bucket) => values.get(bucket) ?? 0)
}
