/**
 * Checks every path of a map against thresholds, so that CI can reject a change that violates them.
 *
 * Invariants:
 *   G1. A violation reports the path, its value and the threshold.
 *   G2. An unbounded value violates every threshold. An availability that is estimated as an
 *       interval is checked by its lower bound.
 *   G3. Amplification is checked for a single request. A retry budget limits only the average over
 *       many requests, and a full budget lets one request use all of its attempts.
 */
import type { Path } from '../path.ts'
import type { SystemMap } from '../system-map.ts'
import { formatCount, formatDuration, formatList, plural, formatPercent } from 'holdfast/internal'

/** The thresholds to check. Those that are omitted are not checked. */
export interface Limits {
  readonly amplificationMax?: number
  readonly latencyMsMax?: number
  readonly depthMax?: number
  /** A fraction, such as 0.999. */
  readonly availabilityMin?: number
}

/** A path that violates a threshold. */
export interface Breach {
  readonly threshold: 'amplification' | 'latency' | 'depth' | 'availability'
  readonly entryPoint: string
  readonly path: readonly string[]
  readonly message: string
}

/** Returns all threshold violations, grouped by threshold, with the worst first in each group. */
export function checkThresholds({ paths }: SystemMap, limits: Limits): readonly Breach[] {
  return [
    ...over(paths, limits.amplificationMax, ({ amplification }) => amplification.product, loud),
    ...over(paths, limits.latencyMsMax, ({ waits }) => waits.enforcedMs, slow),
    ...over(paths, limits.depthMax, ({ depth }) => depth.calls, tall),
    ...under(paths, limits.availabilityMin),
  ]
}

function over(
  paths: readonly Path[],
  limit: number | undefined,
  measure: (path: Path) => number,
  breach: (path: Path, limit: number) => Breach,
): readonly Breach[] {
  if (limit === undefined) return []
  return paths
    .filter((path) => measure(path) > limit)
    .toSorted((a, b) => measure(b) - measure(a))
    .map((path) => breach(path, limit))
}

function loud({ name, amplification: { product, path } }: Path, limit: number): Breach {
  const message = `one request can become ${formatCount(product)} requests (limit ${formatCount(limit)}): ${path.join(' > ')}`
  return { threshold: 'amplification', entryPoint: name, path, message }
}

function slow({ name, waits: { enforcedMs, path } }: Path, limitMs: number): Breach {
  const message = `worst-case latency is ${formatDuration(enforcedMs)} (limit ${formatDuration(limitMs)}): ${path.join(' > ')}`
  return { threshold: 'latency', entryPoint: name, path, message }
}

function tall({ name, depth: { calls, path } }: Path, limit: number): Breach {
  const height = Number.isFinite(calls) ? `${plural(calls, 'call')} deep` : 'unbounded'
  const message = `call depth is ${height} (limit ${limit}): ${path.join(' > ')}`
  return { threshold: 'depth', entryPoint: name, path, message }
}

function under(paths: readonly Path[], least: number | undefined): readonly Breach[] {
  if (least === undefined) return []
  return paths
    .filter(({ availability }) => availability.withFallbacks.low < least)
    .toSorted((a, b) => a.availability.withFallbacks.low - b.availability.withFallbacks.low)
    .map(({ name, availability: { withFallbacks, needs } }) => ({
      threshold: 'availability',
      entryPoint: name,
      path: needs,
      message: `availability is ${formatPercent(withFallbacks.low)} (minimum ${formatPercent(least)}): ${formatList(needs, ' x ')}`,
    }))
}
