/** Quantiles, medians and ranges of measurements. */

/** The median and the range of several values. */
export interface Summary {
  readonly median: number
  readonly min: number
  readonly max: number
}

/** Returns the nearest-rank quantile for a `fraction` in (0, 1], or NaN if there are no values. */
export function quantile(values: readonly number[], fraction: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(fraction * values.length) - 1] ?? Number.NaN
}

/** Returns the middle value, or the mean of the two middle values. */
export function median(values: readonly number[]): number {
  const upper = values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN
  return (quantile(values, 0.5) + upper) / 2
}

/** Returns the median and the range. */
export function summarize(values: readonly number[]): Summary {
  return { median: median(values), min: Math.min(...values), max: Math.max(...values) }
}
