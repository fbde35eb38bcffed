/**
 * Decides whether a measurement keeps growing, and whether the system has become slower.
 *
 * The time after the warm-up is divided into five windows. In a run of an hour, the first one is
 * minutes 10 to 20 and the last one is minutes 50 to 60.
 */
import assert from 'node:assert/strict'

export const MINUTE_MS = 60_000

const WINDOWS = 5
const SLOWDOWN_MAX = 0.2

/** The test's dumps, restarts and overrides repeat after this many minutes. */
const CYCLE_MINUTES = 5

/** Without a trend, a standard score exceeds this in one of 200 runs. */
const TREND_SCORE_MIN = 2.58

const LATENCY_PERCENTILES = { 'median latency': 0.5, 'p99 latency': 0.99 }

/** A value, and the time since the load began. */
export type Point = readonly [atMs: number, value: number]

export interface Window {
  readonly fromMs: number
  readonly toMs: number
}

/** Growth is tolerated up to the larger of an amount and a ratio of the first window's level. */
export interface Tolerance {
  readonly amount: number
  readonly ratio: number
}

/** The requests per second and the 99th percentile of their latency. */
export interface Performance {
  readonly perSecond: number
  readonly p99Ms: number
}

export function windowsOf(durationMs: number): readonly Window[] {
  const warmUpMs = Math.min(10 * MINUTE_MS, durationMs / 2)
  const at = (index: number): number => warmUpMs + (index * (durationMs - warmUpMs)) / WINDOWS
  return Array.from({ length: WINDOWS }, (_, index) => ({ fromMs: at(index), toMs: at(index + 1) }))
}

export function valuesIn(points: readonly Point[], { fromMs, toMs }: Window): number[] {
  return points.filter(([atMs]) => fromMs <= atMs && atMs < toMs).map(([, value]) => value)
}

/** Throws without values, so that a measurement that has stopped cannot pass. */
export function percentile(values: readonly number[], ratio: number): number {
  const sorted = Float64Array.from(values).toSorted()
  return sorted[Math.ceil(ratio * sorted.length) - 1] ?? assert.fail('a window has no samples')
}

/**
 * Returns the median of each window if they keep growing, and otherwise `undefined`.
 *
 * Medians hide spikes and the cycles of cleanup. The largest step between two windows is left out,
 * because a pool or a file can grow once and stay that large. What has leveled off passes too.
 */
export function findGrowth(
  points: readonly Point[],
  windows: readonly Window[],
  { amount, ratio }: Tolerance,
): readonly number[] | undefined {
  const levels = windows.map((window) => percentile(valuesIn(points, window), 0.5))
  const [first = 0, , middle = 0, , last = 0] = levels
  const largestStep = Math.max(
    ...levels.map((level, index) => level - (levels[index - 1] ?? level)),
  )
  const allowed = Math.max(amount, ratio * first)
  return last - first - largestStep > allowed && last - middle > allowed / 2 ? levels : undefined
}

export function measurePerformance(latencies: readonly Point[], window: Window): Performance {
  const values = valuesIn(latencies, window)
  const seconds = (window.toMs - window.fromMs) / 1_000
  return { perSecond: values.length / seconds, p99Ms: percentile(values, 0.99) }
}

/**
 * Names what is more than 20% worse in the last window than in the first. The windows must be whole minutes.
 *
 * A few slow requests decide a percentile, so a latency must also rise more steadily than chance explains.
 */
export function findSlowdowns(
  latencies: readonly Point[],
  windows: readonly Window[],
): readonly string[] {
  const byMinute = Map.groupBy(latencies, ([atMs]) => Math.floor(atMs / MINUTE_MS))
  const minutes = windows.map(({ fromMs, toMs }) =>
    Array.from({ length: (toMs - fromMs) / MINUTE_MS }, (_, index) =>
      (byMinute.get(fromMs / MINUTE_MS + index) ?? []).map(([, ms]) => ms),
    ),
  )
  const counts = minutes.map((window) => window.flat().length)
  const slower = Object.entries(LATENCY_PERCENTILES).filter(([, ratio]) => {
    const levels = minutes.map((window) => window.map((values) => percentile(values, ratio)))
    const medians = levels.map((window) => percentile(window, 0.5))
    return changeOf(medians) > SLOWDOWN_MAX && trendScore(levels.flat()) > TREND_SCORE_MIN
  })
  return [
    ...(changeOf(counts) < -SLOWDOWN_MAX ? ['throughput'] : []),
    ...slower.map(([name]) => name),
  ]
}

function changeOf(levels: readonly number[]): number {
  return (levels.at(-1) ?? 0) / (levels[0] ?? 0) - 1
}

/**
 * Returns the standard score of the seasonal Kendall test for one value per minute. It counts how often a later value
 * exceeds an earlier one at the same point of the cycle, so the size of an outlier does not matter.
 *
 * Source: Hirsch, Slack and Smith, Techniques of trend analysis for monthly water quality data, 1982.
 */
function trendScore(values: readonly number[]): number {
  let [sum, variance] = [0, 0]
  for (const season of Map.groupBy(values, (_, minute) => minute % CYCLE_MINUTES).values()) {
    for (const [index, later] of season.entries())
      for (const earlier of season.slice(0, index)) sum += Math.sign(later - earlier)
    const { length } = season
    variance += (length * (length - 1) * (2 * length + 5)) / 18
  }
  return sum / Math.sqrt(variance)
}
