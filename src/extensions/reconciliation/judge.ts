/**
 * Decides when to compare, which differences are drift, and whether there is too much of it.
 *
 * Invariant:
 *   drift-outlasts-the-grace-period: A difference is drift only if a comparison that ended at least the grace period
 *     before this one started found the same values on both sides. A change in flight resolves in that time, and a
 *     record that keeps changing has other values. No clock of either owner is involved.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Difference, Reconciliation } from './declarations/reconciliation.ts'
import { parseDateMs } from '../../core/base/world/timestamp.ts'
import type { Mismatch } from './compare.ts'
import type { ComparisonRequest, Progress, StoredDifference } from './store.ts'

/** The longest wait after a failed comparison. */
const RETRY_MS_MAX = 60_000

const DEFAULT_LIMIT = { ratio: 0.01, min: 10, max: 1_000 }

/** Returns true if a comparison should start now. */
export function isDue({ everyMs, graceMs }: Reconciliation, progress: Progress): boolean {
  const { now, finishedAt, outcome, followUp, request } = progress
  if (finishedAt === null || request !== null) return true
  const waitMs = Math.min(
    everyMs,
    outcome === 'failed' ? RETRY_MS_MAX : Infinity,
    followUp === null ? Infinity : graceMs,
  )
  return elapsedMs(finishedAt, now) >= waitMs
}

/**
 * Combines the mismatches of a comparison that started at `startedAt` with the earlier ones
 * (drift-outlasts-the-grace-period).
 */
export function judge(
  mismatches: readonly Mismatch[],
  stored: readonly StoredDifference[],
  { startedAt, graceMs }: { readonly startedAt: string; readonly graceMs: number },
): readonly StoredDifference[] {
  const storedByKey = new Map(stored.map((each) => [each.key, each]))
  return mismatches.map((mismatch): StoredDifference => {
    const { key, expected, actual } = mismatch
    const old = storedByKey.get(key)
    if (old?.foundAt == null || !isDeepStrictEqual([old.expected, old.actual], [expected, actual]))
      return { key, expected, actual, foundAt: null, state: 'suspected', detail: null, retries: 0 }
    const isPastGrace = elapsedMs(old.foundAt, startedAt) >= graceMs
    if (old.state === 'suspected' && isPastGrace) return { ...old, state: 'confirmed' }
    return old.state === 'repaired' ? { ...old, state: 'ineffective' } : old
  })
}

/** Returns the options of a comparison that should follow after the grace period, or null. */
export function planFollowUp(
  { request, followUp }: Progress,
  differences: readonly StoredDifference[],
): ComparisonRequest | null {
  const has = (state: StoredDifference['state']): boolean =>
    differences.some((each) => each.state === state)
  // A busy system always has suspected differences, so they cause one follow-up and not a series.
  // It completes an operator's request, so it has the same options, except that it retries nothing.
  if (has('suspected') && (request !== null || followUp === null))
    return { dryRun: request?.dryRun, maxDrift: request?.maxDrift }
  return has('repaired') ? {} : null
}

function elapsedMs(from: string, to: string): number {
  return Number(parseDateMs(to)) - Number(parseDateMs(from))
}

/** Returns the most drift that is repaired among `records` if no `maxDrift` is given. */
export function defaultDriftLimit(records: number): number {
  const { ratio, min, max } = DEFAULT_LIMIT
  return Math.min(max, Math.max(min, Math.floor(ratio * records)))
}

/** Returns a mismatch as user code sees it, or `undefined` if a side has its key more than once. */
export function toDifference(mismatch: Mismatch): Difference | undefined {
  if (mismatch.expected.length > 1 || mismatch.actual.length > 1) return undefined
  const [key, expected, actual] = [mismatch.key, mismatch.expected[0], mismatch.actual[0]]
  if (expected === undefined)
    return actual === undefined ? undefined : { key, kind: 'extra', expected, actual }
  return actual === undefined
    ? { key, kind: 'missing', expected, actual }
    : { key, kind: 'changed', expected, actual }
}
