/**
 * Checks every path of a map against thresholds, so that CI can reject a change that violates them.
 *
 * Invariants:
 *   violation-names-path-and-value: A violation reports the path, its value and the threshold.
 *   unbounded-violates-every-threshold: An unbounded value violates every threshold. An availability that is estimated
 *     as an interval is checked by its lower bound.
 *   amplification-is-checked-per-request: Amplification is checked for a single request. A retry budget limits only the
 *     average over many requests, and a full budget lets one request use all of its attempts.
 */
import type { Path } from '../path.ts'
import type { SystemMap } from '../system-map.ts'
import { formatCount, formatDuration, formatList, plural, formatPercent } from 'holdfast/internal'

/** The thresholds to check. Those that are omitted are not checked. */
export interface Thresholds {
  readonly amplificationMax?: number
  readonly latencyMsMax?: number
  readonly depthMax?: number
  /** A fraction, such as 0.999. */
  readonly availabilityMin?: number
}

/** A path that violates a threshold. */
export interface ThresholdViolation {
  readonly threshold: 'amplification' | 'latency' | 'depth' | 'availability'
  readonly entryPoint: string
  readonly path: readonly string[]
  readonly message: string
}

/**
 * Returns all threshold violations, grouped by threshold, with the worst first in each group.
 *
 * @experimental This API can change in any minor version.
 */
export function checkThresholds(
  { paths }: SystemMap,
  thresholds: Thresholds,
): readonly ThresholdViolation[] {
  return [
    ...checkMaximum(
      paths,
      thresholds.amplificationMax,
      ({ amplification }) => amplification.product,
      amplificationViolation,
    ),
    ...checkMaximum(
      paths,
      thresholds.latencyMsMax,
      ({ waits }) => waits.enforcedMs,
      latencyViolation,
    ),
    ...checkMaximum(paths, thresholds.depthMax, ({ depth }) => depth.calls, depthViolation),
    ...checkAvailability(paths, thresholds.availabilityMin),
  ]
}

function checkMaximum(
  paths: readonly Path[],
  limit: number | undefined,
  measure: (path: Path) => number,
  toViolation: (path: Path, limit: number) => ThresholdViolation,
): readonly ThresholdViolation[] {
  if (limit === undefined) return []
  return paths
    .filter((path) => measure(path) > limit)
    .toSorted((a, b) => measure(b) - measure(a))
    .map((path) => toViolation(path, limit))
}

function amplificationViolation(
  { name, amplification: { product, path } }: Path,
  limit: number,
): ThresholdViolation {
  const message = `one request can become ${formatCount(product)} requests (limit ${formatCount(limit)}): ${path.join(' > ')}`
  return { threshold: 'amplification', entryPoint: name, path, message }
}

function latencyViolation(
  { name, waits: { enforcedMs, path } }: Path,
  limitMs: number,
): ThresholdViolation {
  const message = `worst-case latency is ${formatDuration(enforcedMs)} (limit ${formatDuration(limitMs)}): ${path.join(' > ')}`
  return { threshold: 'latency', entryPoint: name, path, message }
}

function depthViolation({ name, depth: { calls, path } }: Path, limit: number): ThresholdViolation {
  const depthText = Number.isFinite(calls) ? plural(calls, 'call') : 'unbounded'
  const message = `call depth is ${depthText} (limit ${limit}): ${path.join(' > ')}`
  return { threshold: 'depth', entryPoint: name, path, message }
}

function checkAvailability(
  paths: readonly Path[],
  minimum: number | undefined,
): readonly ThresholdViolation[] {
  if (minimum === undefined) return []
  return paths
    .filter(({ availability }) => availability.withFallbacks.low < minimum)
    .toSorted((a, b) => a.availability.withFallbacks.low - b.availability.withFallbacks.low)
    .map(({ name, availability: { withFallbacks, needs } }) => ({
      threshold: 'availability',
      entryPoint: name,
      path: needs,
      message: `availability is ${formatPercent(withFallbacks.low)} (minimum ${formatPercent(minimum)}): ${formatList(needs, ' x ')}`,
    }))
}
