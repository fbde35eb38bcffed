/**
 * Experiments on how retries and hedging affect load and tail latency (N1, N3 and N13).
 */
import { type AttemptOutcome, AttemptScheduler } from '../../../src/calls/policy/attempts.ts'
import { Hedge } from '../../../src/calls/policy/hedge.ts'
import { RetryBudget } from '../../../src/calls/policy/retry-budget.ts'
import { backoffMs } from '../../../src/calls/policy/backoff.ts'
import { percentile, seededRandom } from '../../support/queue-simulator.ts'
import { type Measurement, type Paper } from './paper.ts'

/** The retry settings for the hops of a call chain. */
interface Hop {
  readonly attemptsMax: number
  readonly budgets: readonly RetryBudget[]
  readonly propagatesSuppression: boolean
}

/** Returns how many calls reach a failing leaf service for one call at the top of the chain. */
function leafCalls({ attemptsMax, budgets, propagatesSuppression }: Hop, nowMs: number): number {
  let calls = 0
  const call = (depth: number): Omit<AttemptOutcome, 'attempt'> => {
    const budget = budgets[depth - 1]
    if (budget === undefined) {
      calls += 1
      return { class: 'rejected' }
    }
    const policy = { attemptsMax, isIdempotent: true, budget }
    const attempts = new AttemptScheduler(policy, Number.POSITIVE_INFINITY)
    let step = attempts.begin(nowMs)
    while (step.step !== 'settle') {
      if (step.step === 'send')
        step = attempts.onAttemptEnd(
          { attempt: step.attempt, ...call(depth - 1) },
          nowMs,
          () => 0.5,
        )
      if (step.step === 'wait') step = attempts.onWaitElapsed(nowMs)
    }
    const retryHint = propagatesSuppression && step.suppressesRetries ? 'never' : 'elsewhere'
    return { class: 'rejected', retryHint }
  }
  call(budgets.length)
  return calls
}

const unlimitedBudgets = (depth: number): RetryBudget[] =>
  Array.from({ length: depth }, () => new RetryBudget({ retriesMax: 100_000 }, 0))

function naiveAmplification(depth: number, attemptsMax: number): number {
  return leafCalls(
    { attemptsMax, budgets: unlimitedBudgets(depth), propagatesSuppression: false },
    0,
  )
}

/**
 * Returns the amplification at 100 calls per second for 100 s. The first half, in which the budgets
 * drain, is not counted.
 */
function budgetedAmplification(depth: number): number {
  const budgets = Array.from({ length: depth }, () => new RetryBudget({}, 0))
  let calls = 0
  for (let root = 0; root < 10_000; root += 1) {
    const made = leafCalls({ attemptsMax: 3, budgets, propagatesSuppression: false }, root * 10)
    if (root >= 5_000) calls += made
  }
  return calls / 5_000
}

const amplification: Paper = {
  id: 'N1',
  title: 'Retry amplification at a failing service at the end of a call chain',
  run: () => [
    {
      what: '5 hops of 3 attempts, no protection',
      ours: naiveAmplification(5, 3),
      published: '243 (AWS)',
      accepted: { min: 243, max: 243 },
    },
    {
      what: '3 hops of 4 attempts, no protection',
      ours: naiveAmplification(3, 4),
      published: '64 (SRE)',
      accepted: { min: 64, max: 64 },
    },
    {
      what: '3 hops of 3 attempts with retry suppression',
      ours: leafCalls(
        { attemptsMax: 3, budgets: unlimitedBudgets(3), propagatesSuppression: true },
        0,
      ),
      published: '3',
      accepted: { min: 3, max: 3 },
    },
    {
      what: '3 hops of 3 attempts with an exhausted retry budget',
      ours: budgetedAmplification(3),
      published: '1.00; 1.33 with a deposit per request',
      accepted: { max: 1.01 },
    },
  ],
}

/**
 * These initial calls are not counted, because the hedge is still learning the latency
 * distribution.
 */
const WARM_UP_CALLS = 5_000
const SLOW_MS = 500

/**
 * The number of calls, the fraction that are stragglers, and the number of concurrent calls per
 * page.
 */
interface Workload {
  readonly calls: number
  readonly stragglers: number
  readonly callsPerPage: number
}

interface TailLatency {
  readonly durationsMs: readonly number[]
  /** The percentage of extra calls caused by hedging. */
  readonly extra: number
  /** The percentage of pages with at least one straggler. */
  readonly slowPages: number
}

/** Samples a latency: about 10 ms normally, and 0.5 to 1.5 s for a straggler. */
function latencyMs(stragglers: number, random: () => number): number {
  if (random() < stragglers) return SLOW_MS + 1_000 * random()
  const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random())
  return 10 * Math.exp(0.3 * normal)
}

/**
 * Runs the workload as an edge would: a hedge needs a token from both the hedge budget and the
 * retry budget.
 */
function measureTail(
  { calls, stragglers, callsPerPage }: Workload,
  hedge: Hedge | undefined,
  seed: number,
): TailLatency {
  const random = seededRandom(seed)
  const budget = new RetryBudget({}, 0)
  let hedges = 0
  const pages: number[][] = []
  const runCall = (firstMs: number, afterMs: number, nowMs: number): number => {
    const isLate = firstMs > afterMs && hedge?.isAffordable() === true
    const isHedged = isLate && budget.tryWithdraw(nowMs) && hedge.tryWithdraw()
    const secondMs = isHedged ? afterMs + latencyMs(stragglers, random) : Number.POSITIVE_INFINITY
    const durationMs = Math.min(firstMs, secondMs)
    if (isHedged) hedges += 1
    if (isHedged) hedge.record({ durationMs: durationMs - afterMs, nowMs })
    if (firstMs <= secondMs) budget.deposit()
    hedge?.record({ durationMs, nowMs })
    return durationMs
  }
  for (let call = 0; call < calls; call += callsPerPage) {
    const nowMs = call * 5
    const started = Array.from({ length: callsPerPage }, () => ({
      firstMs: latencyMs(stragglers, random),
      afterMs: hedge?.begin(nowMs) ?? Number.POSITIVE_INFINITY,
    }))
    // Process calls in time order: fast responses deposit their tokens before any hedge is due.
    const inTime = started.filter(({ firstMs, afterMs }) => firstMs <= afterMs)
    const late = started.filter(({ firstMs, afterMs }) => firstMs > afterMs)
    pages.push([...inTime, ...late].map(({ firstMs, afterMs }) => runCall(firstMs, afterMs, nowMs)))
  }
  const measured = pages.slice(WARM_UP_CALLS / callsPerPage)
  const slow = measured.filter((page) => page.some((durationMs) => durationMs >= SLOW_MS))
  return {
    durationsMs: measured.flat(),
    extra: (100 * hedges) / calls,
    slowPages: (100 * slow.length) / measured.length,
  }
}

const p99 = ({ durationsMs }: TailLatency): number => percentile(durationsMs, 0.99)
const p999 = ({ durationsMs }: TailLatency): number => percentile(durationsMs, 0.999)

const single: Workload = { calls: 60_000, stragglers: 0.012, callsPerPage: 1 }
const published: Workload = { ...single, stragglers: 0.01 }

const hedging: Paper = {
  id: 'N3',
  title: 'Hedging with 1.2% stragglers of 0.5 to 1.5 s (worst of 9 seeds)',
  run: (seeds) => {
    // With the published 1%, the unhedged p99 would be a straggler in only half of the seeds.
    const without = seeds.map((seed) => measureTail(single, undefined, seed))
    const hedged = seeds.map((seed) => measureTail(single, new Hedge(), seed))
    return [
      {
        what: 'p99 without hedging, ms',
        ours: Math.min(...without.map(p99)),
        published: '514',
        accepted: { min: 463 },
      },
      {
        what: 'p99 with hedging, ms',
        ours: Math.max(...hedged.map(p99)),
        published: '24',
        accepted: { max: 26.4 },
      },
      {
        what: 'p99.9 without hedging, ms',
        ours: Math.min(...without.map(p999)),
        published: '1406',
        accepted: { min: 1_265 },
      },
      {
        what: 'p99.9 with hedging, ms',
        ours: Math.max(...hedged.map(p999)),
        published: '32',
        accepted: { max: 35.2 },
      },
      {
        what: 'extra calls, %',
        ours: Math.max(...hedged.map(({ extra }) => extra)),
        published: '5.0',
        accepted: { max: 5.5 },
      },
      ...hedgedAtP99(seeds),
      ...fanOut(seeds),
    ]
  },
}

/**
 * Measures hedging at the 99th percentile, which only helps if at most 1% of calls are stragglers.
 */
function hedgedAtP99(seeds: readonly number[]): readonly Measurement[] {
  const hedged = seeds.map((seed) => measureTail(published, new Hedge({ quantile: 0.99 }), seed))
  return [
    {
      what: '1% stragglers, hedged at p99: p99.9, ms',
      ours: Math.max(...hedged.map(p999)),
      published: '529',
      accepted: { max: 582 },
    },
    {
      what: '1% stragglers, hedged at p99: extra calls, % (median)',
      ours: percentile(
        hedged.map(({ extra }) => extra),
        0.5,
      ),
      published: '1',
      accepted: { max: 1.1 },
    },
  ]
}

/** Measures pages of 100 concurrent calls, where the slowest call determines the page's latency. */
function fanOut(seeds: readonly number[]): readonly Measurement[] {
  const pages: Workload = { ...published, calls: 150_000, callsPerPage: 100 }
  const slow = (createHedge: () => Hedge | undefined): number =>
    seeds.reduce((sum, seed) => sum + measureTail(pages, createHedge(), seed).slowPages, 0) /
    seeds.length
  return [
    {
      what: '1% stragglers, 100 calls per page: % slow, unhedged',
      ours: slow(() => undefined),
      published: '62.5; theory 63.4',
      accepted: { min: 56.3, max: 68.8 },
    },
    {
      what: '1% stragglers, 100 calls per page: % slow, hedged',
      ours: slow(() => new Hedge()),
      published: '1.3',
      accepted: { max: 1.43 },
    },
  ]
}

/**
 * Returns the delay before retry number `retry`. `limitMs` is the cap in the published schedule.
 */
type Delay = (limitMs: number, retry: number, random: () => number) => number

/**
 * Returns the number of retries in the busiest 10 ms when 1,000 callers fail together and retry
 * three times.
 */
function peak(delayMs: Delay, seed: number): number {
  const random = seededRandom(seed)
  const bins = new Map<number, number>()
  for (let caller = 0; caller < 1_000; caller += 1) {
    let atMs = 0
    for (let retry = 1; retry <= 3; retry += 1) {
      atMs += delayMs(100 * 2 ** (retry - 1), retry, random)
      const bin = Math.floor(atMs / 10)
      bins.set(bin, (bins.get(bin) ?? 0) + 1)
    }
  }
  return Math.max(...bins.values())
}

const peaks = (seeds: readonly number[], delayMs: Delay): readonly number[] =>
  seeds.map((seed) => peak(delayMs, seed))

const jitter: Paper = {
  id: 'N13',
  title:
    'Peak retries per 10 ms when 1,000 callers fail together and retry three times (worst of 9 seeds)',
  run: (seeds): readonly Measurement[] => [
    {
      what: 'no jitter (limits of 100, 200, 400 ms)',
      ours: Math.min(...peaks(seeds, (limitMs) => limitMs)),
      published: '1000',
      accepted: { min: 1_000 },
    },
    {
      what: '±20% jitter (same limits)',
      ours: Math.min(...peaks(seeds, (limitMs, _, random) => limitMs * (0.8 + 0.4 * random()))),
      published: '259',
      accepted: { min: 200 },
    },
    {
      what: 'Holdfast: full jitter',
      ours: Math.max(...peaks(seeds, (_, retry, random) => backoffMs({ retry, roll: random() }))),
      published: '161',
      accepted: { max: 200 },
    },
  ],
}

export const attemptsPapers: readonly Paper[] = [amplification, hedging, jitter]
