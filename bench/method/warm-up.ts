/** Warms up a subject for as long as it needs. V8 optimizes after a number of calls, so a slow subject needs longer. */
import { type Sample, valueOf } from './benchmark.ts'
import { median } from './statistics.ts'

/** The number of consecutive rates that are compared with as many before them. */
const WINDOW = 3
const RISE_MAX = 1.05
const BURSTS_MAX = 100
/** A rate also looks flat before V8 has begun to optimize, so the warm-up first reaches one of these. */
const MINIMUM = { operations: 3_000, seconds: 20 }

/**
 * Runs bursts, which report the `count` of their operations and their `seconds`, until the rate has stopped rising.
 * Returns the rates.
 *
 * @throws if the rate is still rising after `BURSTS_MAX` bursts
 */
export async function warmUp(burst: () => Promise<Sample>): Promise<readonly number[]> {
  const rates: number[] = []
  let [operations, seconds] = [0, 0]
  while (rates.length < BURSTS_MAX) {
    const sample = await burst()
    operations += valueOf(sample, 'count')
    seconds += valueOf(sample, 'seconds')
    rates.push(valueOf(sample, 'count') / valueOf(sample, 'seconds'))
    const isLongEnough = operations >= MINIMUM.operations || seconds >= MINIMUM.seconds
    if (isLongEnough && hasStoppedRising(rates)) return rates
  }
  throw new Error(
    `The rate was still rising after ${BURSTS_MAX} bursts: ${rates.map(Math.round).join(', ')}.`,
  )
}

function hasStoppedRising(rates: readonly number[]): boolean {
  if (rates.length < 2 * WINDOW) return false
  return median(rates.slice(-WINDOW)) <= RISE_MAX * median(rates.slice(-2 * WINDOW, -WINDOW))
}
