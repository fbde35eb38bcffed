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
  const sorted = values.toSorted((a, b) => a - b)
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

/** Names what has become more than 20% worse. */
export function findSlowdowns(first: Performance, last: Performance): readonly string[] {
  return [
    ...(last.perSecond < first.perSecond * (1 - SLOWDOWN_MAX) ? ['throughput'] : []),
    ...(last.p99Ms > first.p99Ms * (1 + SLOWDOWN_MAX) ? ['p99'] : []),
  ]
}
