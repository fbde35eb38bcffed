/**
 * What retries and hedges do to the load and to the tail: N1, N3 and N13.
 */
import { AttemptScheduler, Hedge, RetryBudget } from '../../packages/holdfast/src/policy/index.ts'
import type { AttemptOutcome } from '../../packages/holdfast/src/policy/attempts.ts'
import { backoffMs } from '../../packages/holdfast/src/policy/backoff.ts'
import { percentile, seededRandom } from '../support/queueing.ts'
import { type Line, type Paper, seeds } from './paper.ts'

/** How one hop of a chain retries. */
interface Hop {
  readonly attemptsMax: number
  readonly budgets: readonly RetryBudget[]
  readonly isStampKept: boolean
}

/** Calls at a leaf that is down, for one call at the top of `depth` hops. */
function leafCalls({ attemptsMax, budgets, isStampKept }: Hop, nowMs: number): number {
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
        step = attempts.onAttemptEnd({ attempt: step.attempt, ...call(depth - 1) }, nowMs, () => 0.5)
      if (step.step === 'wait') step = attempts.onWaitElapsed(nowMs)
    }
    const retryHint = isStampKept && step.suppressesRetries ? 'never' : 'elsewhere'
    return { class: 'rejected', retryHint }
  }
  call(budgets.length)
  return calls
}

const rich = (depth: number): RetryBudget[] =>
  Array.from({ length: depth }, () => new RetryBudget({ retriesMax: 100_000 }, 0))

function naive(depth: number, attemptsMax: number): number {
  return leafCalls({ attemptsMax, budgets: rich(depth), isStampKept: false }, 0)
}

/** 100 calls a second for 100 s; the first half, in which the jars empty, is not counted. */
function budgeted(depth: number): number {
  const budgets = Array.from({ length: depth }, () => new RetryBudget({}, 0))
  let calls = 0
  for (let root = 0; root < 10_000; root += 1) {
    const made = leafCalls({ attemptsMax: 3, budgets, isStampKept: false }, root * 10)
    if (root >= 5_000) calls += made
  }
  return calls / 5_000
}

const amplification: Paper = {
  id: 'N1',
  title: 'Amplification at the bottom of a chain while the bottom is down',
  run: () => [
    {
      what: '5 hops of 3 attempts, nothing against it',
      ours: naive(5, 3),
      published: '243 (AWS)',
      accepted: { min: 243, max: 243 },
    },
    {
      what: '3 hops of 4 attempts, nothing against it',
      ours: naive(3, 4),
      published: '64 (SRE)',
      accepted: { min: 64, max: 64 },
    },
    {
      what: '3 hops of 3 attempts with the stamp',
      ours: leafCalls({ attemptsMax: 3, budgets: rich(3), isStampKept: true }, 0),
      published: '3',
      accepted: { min: 3, max: 3 },
    },
    {
      what: '3 hops of 3 attempts with the budget, once it is spent',
      ours: budgeted(3),
      published: '1.00; with a deposit for each request 1.33',
      accepted: { max: 1.01 },
    },
  ],
}

/** Not counted: the hedge still learns what is late. */
const CALLS_FIRST = 5_000
const SLOW_MS = 500

/** How many calls, in pages of so many at once, and how many of the answers are stragglers. */
interface Workload {
  readonly calls: number
  readonly stragglers: number
  readonly callsPerPage: number
}

interface Tail {
  readonly tooksMs: readonly number[]
  /** Calls that hedges add, in %. */
  readonly extra: number
  /** Pages that met a straggler, in %. */
  readonly slowPages: number
}

/** Answers of about 10 ms, and stragglers of 0.5 to 1.5 s. */
function latencyMs(stragglers: number, draw: () => number): number {
  if (draw() < stragglers) return SLOW_MS + 1_000 * draw()
  const normal = Math.sqrt(-2 * Math.log(1 - draw())) * Math.cos(2 * Math.PI * draw())
  return 10 * Math.exp(0.3 * normal)
}

/** Asks as the edge does: a hedge is paid by its own coins and by the retry budget. */
function tail(
  { calls, stragglers, callsPerPage }: Workload,
  hedge: Hedge | undefined,
  seed: number,
): Tail {
  const draw = seededRandom(seed)
  const budget = new RetryBudget({}, 0)
  let hedges = 0
  const pages: number[][] = []
  const ask = (firstMs: number, afterMs: number, nowMs: number): number => {
    const isLate = firstMs > afterMs && hedge?.isAffordable() === true
    const isHedged = isLate && budget.tryWithdraw(nowMs) && hedge.tryWithdraw()
    const secondMs = isHedged ? afterMs + latencyMs(stragglers, draw) : Number.POSITIVE_INFINITY
    const durationMs = Math.min(firstMs, secondMs)
    if (isHedged) hedges += 1
    if (isHedged) hedge.record({ durationMs: durationMs - afterMs, nowMs })
    if (firstMs <= secondMs) budget.deposit()
    hedge?.record({ durationMs, nowMs })
    return durationMs
  }
  for (let call = 0; call < calls; call += callsPerPage) {
    const nowMs = call * 5
    const begun = Array.from({ length: callsPerPage }, () => ({
      firstMs: latencyMs(stragglers, draw),
      afterMs: hedge?.begin(nowMs) ?? Number.POSITIVE_INFINITY,
    }))
    // In order of time: who is answered soon has paid for hedges before one is due.
    const inTime = begun.filter(({ firstMs, afterMs }) => firstMs <= afterMs)
    const late = begun.filter(({ firstMs, afterMs }) => firstMs > afterMs)
    pages.push([...inTime, ...late].map(({ firstMs, afterMs }) => ask(firstMs, afterMs, nowMs)))
  }
  const settled = pages.slice(CALLS_FIRST / callsPerPage)
  const slow = settled.filter((page) => page.some((durationMs) => durationMs >= SLOW_MS))
  return {
    tooksMs: settled.flat(),
    extra: (100 * hedges) / calls,
    slowPages: (100 * slow.length) / settled.length,
  }
}

const p99 = ({ tooksMs }: Tail): number => percentile(tooksMs, 0.99)
const p999 = ({ tooksMs }: Tail): number => percentile(tooksMs, 0.999)

const single: Workload = { calls: 60_000, stragglers: 0.012, callsPerPage: 1 }
const published: Workload = { ...single, stragglers: 0.01 }

const hedging: Paper = {
  id: 'N3',
  title: 'Hedging: 1.2 % of the answers are stragglers of 0.5 to 1.5 s; the worst of 9 seeds',
  run: () => {
    // With 1 %, as published, the 99th percentile without a hedge is a straggler for every other seed.
    const without = seeds.map((seed) => tail(single, undefined, seed))
    const hedged = seeds.map((seed) => tail(single, new Hedge(), seed))
    return [
      {
        what: 'p99 without, ms',
        ours: Math.min(...without.map(p99)),
        published: '514',
        accepted: { min: 463 },
      },
      {
        what: 'p99 with, ms',
        ours: Math.max(...hedged.map(p99)),
        published: '24',
        accepted: { max: 26.4 },
      },
      {
        what: 'p99.9 without, ms',
        ours: Math.min(...without.map(p999)),
        published: '1406',
        accepted: { min: 1_265 },
      },
      {
        what: 'p99.9 with, ms',
        ours: Math.max(...hedged.map(p999)),
        published: '32',
        accepted: { max: 35.2 },
      },
      {
        what: 'more calls, %',
        ours: Math.max(...hedged.map(({ extra }) => extra)),
        published: '5.0',
        accepted: { max: 5.5 },
      },
      ...hedgedAtP99(),
      ...fanOut(),
    ]
  },
}

/** A hedge after the 99th percentile. It needs stragglers that are no more than the rest beyond it. */
function hedgedAtP99(): readonly Line[] {
  const hedged = seeds.map((seed) => tail(published, new Hedge({ quantile: 0.99 }), seed))
  return [
    {
      what: '1 % stragglers, hedged at p99: p99.9, ms',
      ours: Math.max(...hedged.map(p999)),
      published: '529',
      accepted: { max: 582 },
    },
    {
      what: '1 % stragglers, hedged at p99: more calls, % (median)',
      ours: percentile(
        hedged.map(({ extra }) => extra),
        0.5,
      ),
      published: '1',
      accepted: { max: 1.1 },
    },
  ]
}

/** Pages of a hundred calls at once, of which the slowest counts. */
function fanOut(): readonly Line[] {
  const pages: Workload = { ...published, calls: 150_000, callsPerPage: 100 }
  const slow = (hedgeOf: () => Hedge | undefined): number =>
    seeds.reduce((sum, seed) => sum + tail(pages, hedgeOf(), seed).slowPages, 0) / seeds.length
  return [
    {
      what: '1 % stragglers, pages of 100 calls: % slow without',
      ours: slow(() => undefined),
      published: '62.5; theory 63.4',
      accepted: { min: 56.3, max: 68.8 },
    },
    {
      what: '1 % stragglers, pages of 100 calls: % slow with',
      ours: slow(() => new Hedge()),
      published: '1.3',
      accepted: { max: 1.43 },
    },
  ]
}

/** The wait before retry number `retry`, where the limit of the published schedule is `limitMs`. */
type Delay = (limitMs: number, retry: number, draw: () => number) => number

/** 1,000 callers fail in one moment and retry three times: the busiest 10 ms. */
function peak(delayMs: Delay, seed: number): number {
  const draw = seededRandom(seed)
  const bins = new Map<number, number>()
  for (let caller = 0; caller < 1_000; caller += 1) {
    let atMs = 0
    for (let retry = 1; retry <= 3; retry += 1) {
      atMs += delayMs(100 * 2 ** (retry - 1), retry, draw)
      const bin = Math.floor(atMs / 10)
      bins.set(bin, (bins.get(bin) ?? 0) + 1)
    }
  }
  return Math.max(...bins.values())
}

const peaks = (delayMs: Delay): readonly number[] => seeds.map((seed) => peak(delayMs, seed))

const jitter: Paper = {
  id: 'N13',
  title:
    '1,000 callers fail together: the busiest 10 ms of their three retries, the worst of 9 seeds',
  run: (): readonly Line[] => [
    {
      what: 'no jitter (limits of 100, 200, 400 ms)',
      ours: Math.min(...peaks((limitMs) => limitMs)),
      published: '1000',
      accepted: { min: 1_000 },
    },
    {
      what: '± 20 % (the same limits)',
      ours: Math.min(...peaks((limitMs, _, draw) => limitMs * (0.8 + 0.4 * draw()))),
      published: '259',
      accepted: { min: 200 },
    },
    {
      what: 'ours, full jitter',
      ours: Math.max(...peaks((_, retry, draw) => backoffMs({ retry, roll: draw() }))),
      published: '161',
      accepted: { max: 200 },
    },
  ],
}

/** The experiments about attempts. */
export const attemptsPapers: readonly Paper[] = [amplification, hedging, jitter]
