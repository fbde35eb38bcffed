/**
 * Formats numbers for display, with their units.
 *
 * Invariants:
 *   percentages-round-down: A percentage is rounded down, so that the map never overstates availability.
 *   three-significant-digits: Rounded numbers have at most three significant digits, but percentages keep all their
 *     leading nines.
 */

export { plural } from '../core/base/errors/plural.ts'

/** Formats a duration, such as `800 ms`, `2 s`, `6.15 s` or `1.5 min`. */
export function formatDuration(ms: number): string {
  if (!Number.isFinite(ms)) return 'unbounded'
  if (ms < 1_000) return `${roundToThreeDigits(ms)} ms`
  return ms < 60_000
    ? `${roundToThreeDigits(ms / 1_000)} s`
    : `${roundToThreeDigits(ms / 60_000)} min`
}

/** Formats a count, such as `3`, `2.66`, `1.2e+14` or `unbounded`. */
export function formatCount(count: number): string {
  if (!Number.isFinite(count)) return 'unbounded'
  if (count >= 1e6) return count.toExponential(1)
  return count >= 100 ? String(Math.round(count)) : String(roundToThreeDigits(count))
}

/**
 * Formats a ratio as a percentage, such as `99.80 %`. It uses two decimals, or more if needed to
 * show all the nines.
 */
export function formatPercent(ratio: number): string {
  if (ratio >= 1) return '100 %'
  // The tolerance keeps a floating-point error from adding a nine or lowering the last digit.
  const nines = Math.min(10, Math.max(2, Math.ceil(-Math.log10(1 - ratio) - 1e-6) - 2))
  const scale = 10 ** nines
  return `${(Math.floor(ratio * 100 * scale + 1e-6) / scale).toFixed(nines)} %`
}

/** Lists the first few names, followed by the number of remaining ones. */
export function formatList(names: readonly string[], separator = ', ', namesMax = 6): string {
  const remaining = names.length - namesMax
  if (remaining <= 0) return names.join(separator)
  return [...names.slice(0, namesMax), `${remaining} more`].join(separator)
}

function roundToThreeDigits(value: number): number {
  return Number(value.toPrecision(3))
}
