/**
 * Types and helpers for reproducing published experiments with Holdfast's policies. `npm run
 * papers` prints the results, and `papers.full.test.ts` checks them.
 */

/**
 * One result of an experiment. `accepted` is an inclusive range, and either bound can be omitted.
 */
export interface Measurement {
  readonly what: string
  readonly ours: number
  /** The published or theoretical value, as text. */
  readonly published: string
  readonly accepted: { readonly min?: number; readonly max?: number }
}

/** One experiment. The same seeds give the same results. */
export interface Paper {
  readonly id: string
  readonly title: string
  readonly run: (seeds: readonly number[]) => readonly Measurement[]
}

/** The seeds for results that vary between runs, so that one lucky seed cannot make them pass. */
export const SEEDS: readonly number[] = [1, 2, 3, 4, 5, 6, 7, 8, 9]

/** Returns whether the result is within its accepted range. */
export function isAccepted({
  ours,
  accepted: { min = -Infinity, max = Infinity },
}: Measurement): boolean {
  return ours >= min && ours <= max
}

/** Formats the accepted range. */
export function formatRange({ accepted: { min, max } }: Measurement): string {
  if (min === undefined) return max === undefined ? 'any' : `≤ ${formatNumber(max)}`
  return max === undefined
    ? `≥ ${formatNumber(min)}`
    : `${formatNumber(min)} to ${formatNumber(max)}`
}

/** Formats a number, rounding non-integers to four significant digits. */
export function formatNumber(value: number): string {
  return Number.isInteger(value) ? String(value) : String(Number(value.toPrecision(4)))
}
