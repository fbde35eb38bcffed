/** Warms up a subject for as long as it needs. V8 optimizes after a number of calls, so a slow subject needs longer. */
import { type Sample, valueOf } from './benchmark.ts'
import { median } from './statistics.ts'

const WARM_UP_OPERATIONS = 20_000
const WARM_UP_BURST_MS = 1_000
/** Gives each of 16 connections about 25 operations. PostgreSQL caches a statement's plan after five. */
const RAMP_UP_OPERATIONS = 400
const RAMP_UP_BURST_MS = 200
const TIME_LIMIT_MS = 120_000

/** Runs a subject at full load for about `ms`, and reports the `count` of its operations. */
export type Burst = (ms: number) => Promise<Sample>

/** Runs 20,000 operations. Prints the rate of each burst, which shows whether a longer run slows the subject down. */
export async function warmUpByCount(burst: Burst): Promise<void> {
  const rates = await runOperations(burst, WARM_UP_OPERATIONS, WARM_UP_BURST_MS)
  console.error(`  warm-up: ${rates.map(Math.round).join(', ')} per second`)
}

/** Runs unmeasured operations before a sample, so that all connections are open and have planned their statements. */
export async function rampUp(burst: Burst): Promise<void> {
  await runOperations(burst, RAMP_UP_OPERATIONS, RAMP_UP_BURST_MS)
}

async function runOperations(
  burst: Burst,
  operations: number,
  burstMs: number,
): Promise<readonly number[]> {
  const endMs = performance.now() + TIME_LIMIT_MS
  const rates: number[] = []
  let done = 0
  while (done < operations && performance.now() < endMs) {
    const startMs = performance.now()
    const count = valueOf(await burst(burstMs), 'count')
    rates.push((1_000 * count) / (performance.now() - startMs))
    done += count
  }
  if (done < operations)
    console.error(
      `  NOT WARMED UP: reached the time limit after ${done} of ${operations} operations`,
    )
  return rates
}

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
