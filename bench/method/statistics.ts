/**
 * Numbers about numbers: median, quantile, spread, an estimate with its interval, the ratio of two series that were measured in turns,
 * and the power with which a cost grows.
 *
 * Invariants:
 *   S1. A ratio above 1 means that the subject is ahead, whatever the unit.
 *   S2. A ratio is the median of the ratios of each round. A machine that was slow in one round was
 *       slow for both, so the ratio holds where the absolute figures do not.
 *   S3. What is estimated says how far it may be off.
 */

/** A number that was measured several times, and the interval in which the truth lies. */
export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

/** What a round gave, if the subject took part in it. */
export type Sampled = number | undefined

/** The middle of the values; the mean of the two middle ones if there is none. NaN of nothing. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((left, right) => left - right)
  const half = Math.floor(sorted.length / 2)
  const high = sorted[half] ?? Number.NaN
  return sorted.length % 2 === 1 ? high : ((sorted[half - 1] ?? Number.NaN) + high) / 2
}

/** The value that `share` of the values do not exceed. NaN of nothing. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((left, right) => left - right)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN
}

/** Half the distance between the quartiles, as a share of the median: one bad round is not a spread. */
export function spread(values: readonly number[]): number {
  const middle = median(values)
  if (middle === 0 || values.length < 2) return 0
  return (quantile(values, 0.75) - quantile(values, 0.25)) / 2 / Math.abs(middle)
}

/**
 * The median, and an interval that holds the true one in 95 of 100 runs. Fewer than six values have none.
 *
 * Intuition: each value lies below the true median as often as a coin shows heads. So the truth lies between the
 * k-th lowest and the k-th highest value, unless nearly all coins fell the same way. Nothing is assumed of how the
 * values are spread: a program that runs in two ways from start to start is told by a wide interval.
 *
 * Source: Le Boudec, Performance Evaluation of Computer and Communication Systems (2010), theorem 2.1.
 */
export function located(values: readonly number[]): Estimate {
  const sorted = values.toSorted((left, right) => left - right)
  const outside = outsideOf(sorted.length)
  return {
    value: median(sorted),
    low: sorted[outside - 1] ?? -Infinity,
    high: sorted[sorted.length - outside] ?? Infinity,
  }
}

/** The largest k for which fewer than k of so many coins show heads, or tails, in at most 5 of 100 throws. */
function outsideOf(count: number): number {
  let exactly = 0.5 ** count
  let atMost = exactly
  let heads = 0
  while (2 * atMost <= 0.05) {
    heads += 1
    exactly *= (count - heads + 1) / heads
    atMost += exactly
  }
  return heads
}

/** Beyond it all ratios are the same: nothing, or without a bound. */
const LOG_MAX = 1_000

/** How far the truth may be off the value, as a share of it; infinite where nothing is known. */
export function within({ value, low, high }: Estimate): number {
  const widest = Math.max(high - value, value - low)
  return widest === 0 ? 0 : widest / Math.abs(value)
}

/** How far `subject` is ahead of `reference`, both by their rounds; a round that one of them sat out is none. */
export function ahead(
  subject: readonly Sampled[],
  reference: readonly Sampled[],
  better: 'less' | 'more',
): Estimate {
  // What can fall below nothing, as a gain, has no ratio: not in the rounds in which it did not, either.
  const isSigned = [...subject, ...reference].some((value = 0) => value < 0)
  const logs = subject.flatMap((value, round) => {
    const other = reference[round]
    if (value === undefined || other === undefined || isSigned) return []
    const log = Math.log(lead(value, other, better))
    // Of two who reached nothing neither is ahead; who is ahead without a bound still has a middle with others.
    return Number.isNaN(log) ? [] : [Math.min(LOG_MAX, Math.max(-LOG_MAX, log))]
  })
  // Twice as much and half as much are as far from the same.
  const { value, low, high } = located(logs)
  return { value: ratioOf(value), low: ratioOf(low), high: ratioOf(high) }
}

/** Half-way to what has no bound has none, either. */
function ratioOf(log: number): number {
  if (Math.abs(log) >= LOG_MAX / 4) return log > 0 ? Infinity : 0
  return Math.exp(log)
}

/** How far `ours` is ahead of `other`, of two values that stand for all rounds. NaN below nothing. */
export function lead(ours: number, other: number, better: 'less' | 'more'): number {
  if (ours < 0 || other < 0) return Number.NaN
  return better === 'less' ? other / ours : ours / other
}

/**
 * The power with which `y` grows with `x`: the slope of the straight line through the logarithms that has
 * the least squares. 0 means flat, 1 means in proportion.
 */
export function exponent(points: readonly (readonly [x: number, y: number])[]): number {
  const logs = points.map(([x, y]) => [Math.log(x), Math.log(y)] as const)
  const meanX = logs.reduce((sum, [x]) => sum + x, 0) / logs.length
  const meanY = logs.reduce((sum, [, y]) => sum + y, 0) / logs.length
  const together = logs.reduce((sum, [x, y]) => sum + (x - meanX) * (y - meanY), 0)
  return together / logs.reduce((sum, [x]) => sum + (x - meanX) ** 2, 0)
}
