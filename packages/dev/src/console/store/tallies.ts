/**
 * Stores the counts of each series by second, by minute and by hour, summed over all instances.
 */
import { type CountSlice, DURATION_BUCKET_RATIO, type Tally } from 'holdfast/internal'
import type { Observed } from '../api.ts'
import type { Storage } from './storage.ts'

/** One minute, in milliseconds. */
export const MINUTE_MS = 60_000

/** One hour, in milliseconds. */
export const HOUR_MS = 3_600_000

/** How long counts by minute are kept. The slowest burn-rate alert looks at three days. */
export const MINUTES_KEPT_MS: number = 74 * HOUR_MS

/** How long counts by hour are kept. The longest window of an objective is 90 days. */
export const HOURS_KEPT_MS: number = 91 * 24 * HOUR_MS

const STEPS = [
  { stepMs: 1_000, keptMs: 10 * MINUTE_MS },
  { stepMs: MINUTE_MS, keptMs: MINUTES_KEPT_MS },
  { stepMs: HOUR_MS, keptMs: HOURS_KEPT_MS },
] as const

/** The counts of one series in the interval that starts at `atMs`. */
export interface TallyRow {
  readonly series: string
  readonly atMs: number
  readonly tally: Tally
}

/** Returns the start of the interval that contains a time. */
export function floorTo(atMs: number, stepMs: number): number {
  return Math.floor(atMs / stepMs) * stepMs
}

/** Returns the finest step for which a window has a moderate number of rows. */
export function stepFor(windowMs: number): number {
  if (windowMs <= 5 * MINUTE_MS) return 1_000
  return windowMs <= 6 * HOUR_MS ? MINUTE_MS : HOUR_MS
}

/** Adds slices to the stored counts. Call it in a transaction. */
export function addSlices(storage: Storage, slices: readonly CountSlice[]): void {
  for (const { atMs, series } of slices) {
    for (const [name, tally] of Object.entries(series))
      for (const { stepMs } of STEPS)
        addTally(storage, [stepMs, name, floorTo(atMs, stepMs)], tally)
  }
}

function addTally(storage: Storage, key: [number, string, number], tally: Tally): void {
  const [stored] = storage.all<{ readonly counters: string }>(
    'select counters from tally where step = ? and series = ? and at = ?',
    ...key,
  )
  const sum = sumTallies([JSON.parse(stored?.counters ?? '{}'), tally])
  const values = [sum['count'] ?? 0, sum['errors'] ?? 0, JSON.stringify(sum)]
  storage.run('insert or replace into tally values (?, ?, ?, ?, ?, ?)', ...key, ...values)
}

/** Deletes the counts whose retention has ended. */
export function pruneTallies(storage: Storage, nowMs: number): void {
  for (const { stepMs, keptMs } of STEPS)
    storage.run('delete from tally where step = ? and at < ?', stepMs, nowMs - keptMs)
  storage.run('delete from overdue where at < ?', nowMs - MINUTES_KEPT_MS)
}

/** Returns the intervals that end after `sinceMs`, oldest first, of one series or of all. */
export function readTallies(
  storage: Storage,
  stepMs: number,
  sinceMs: number,
  only?: { readonly series: string } | 'with errors',
): TallyRow[] {
  const isOne = typeof only === 'object'
  const condition = isOne ? 'series = ?' : 'errors >= ?'
  const rows = storage.all<Omit<TallyRow, 'tally'> & { readonly counters: string }>(
    `select series, at as atMs, counters from tally where step = ? and at >= ? and ${condition} order by at`,
    stepMs,
    floorTo(sinceMs, stepMs),
    isOne ? only.series : Number(only === 'with errors'),
  )
  return rows.map(({ series, atMs, counters }) => ({ series, atMs, tally: JSON.parse(counters) }))
}

/** Adds up tallies, counter by counter. */
export function sumTallies(tallies: readonly Tally[]): Tally {
  const sum: Tally = {}
  for (const tally of tallies)
    for (const [name, value] of Object.entries(tally))
      sum[name] = name.startsWith('first:')
        ? Math.min(sum[name] ?? value, value)
        : (sum[name] ?? 0) + value
  return sum
}

/** Summarizes the traffic of a period, or returns `null` if there was none. */
export function toObserved(tally: Tally, periodMs: number): Observed | null {
  const { count = 0, errors = 0, unknown = 0, retries = 0, held = 0 } = tally
  if (count + held === 0) return null
  const codes = countersOf(tally, 'code:').map(([code, times]) => ({ code, count: times }))
  return {
    count,
    ratePerSecond: count / Math.max(1, periodMs / 1_000),
    errors,
    errorRatio: errors / Math.max(1, count),
    unknown,
    retries,
    held,
    p50Ms: quantileMs(tally, 0.5),
    p99Ms: quantileMs(tally, 0.99),
    codes: codes.toSorted((one, other) => other.count - one.count),
  }
}

/** Returns the middle of the bucket that holds a quantile, which is within 8% of the true value. */
export function quantileMs(tally: Tally, fraction: number): number | null {
  const buckets = countersOf(tally, 'ms:').toSorted(([one], [other]) => Number(one) - Number(other))
  let remaining = Math.ceil(fraction * buckets.reduce((sum, [, count]) => sum + count, 0))
  for (const [bucket, count] of buckets) {
    remaining -= count
    if (remaining <= 0)
      return Number((DURATION_BUCKET_RATIO ** (Number(bucket) - 0.5)).toPrecision(3))
  }
  return null
}

function countersOf(tally: Tally, prefix: string): (readonly [string, number])[] {
  return Object.entries(tally)
    .filter(([name]) => name.startsWith(prefix))
    .map(([name, count]) => [name.slice(prefix.length), count] as const)
}
