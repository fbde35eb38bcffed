/**
 * Experiments on load balancing (N4, N5 and N6).
 */
import { type Endpoint, LoadBalancer } from '../../../src/calls/policy/balancer.ts'
import { QueueSimulator, seededRandom } from '../../support/queue-simulator.ts'
import type { Paper } from './paper.ts'

/** Chooses the endpoint of one call. */
export type PickEndpoint = (
  balancer: LoadBalancer,
  queueing: QueueSimulator,
) => Endpoint | undefined

const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `${index}`)

/** The edge's strategy: the better of two random choices, by peak EWMA. */
export const peakEwma: PickEndpoint = (balancer, { nowMs, random }) => balancer.pick(nowMs, random)
const leastLoaded: PickEndpoint = (balancer, { random }) => {
  const all = balancer.endpoints()
  const least = Math.min(...all.map((each) => each.pending()))
  const candidates = all.filter((each) => each.pending() === least)
  return candidates[Math.floor(random() * candidates.length)]
}
/** The better of two random choices, by pending calls only. */
const fewerPending: PickEndpoint = (balancer, { random }) => {
  const all = balancer.endpoints()
  const first = Math.floor(random() * all.length)
  const second = (first + 1 + Math.floor(random() * (all.length - 1))) % all.length
  const [one, other] = [all[first], all[second]]
  return (other?.pending() ?? 0) < (one?.pending() ?? 0) ? other : one
}
/** Creates a round-robin strategy. */
export const roundRobin = (): PickEndpoint => {
  let index = 0
  return (balancer) => balancer.endpoints()[(index += 1) % balancer.endpoints().length]
}

/**
 * Returns the percentage of calls that finish within one second. Eleven servers receive 1,000 calls
 * per second and take 167 ± 5 ms each, except that one takes 2 s between 15 s and 45 s.
 */
export function percentWithinOneSecond(pick: PickEndpoint): number {
  const queueing = new QueueSimulator(4)
  const balancer = new LoadBalancer()
  balancer.update(names(11), 0)
  let [calls, inTime] = [0, 0]
  const call = (): void => {
    if (queueing.nowMs >= 60_000) return
    const endpoint = pick(balancer, queueing)
    const isHung = endpoint?.id === '0' && queueing.nowMs >= 15_000 && queueing.nowMs < 45_000
    const durationMs = isHung ? 2_000 : 162 + 10 * queueing.random()
    calls += 1
    if (durationMs <= 1_000) inTime += 1
    endpoint?.begin()
    queueing.after(durationMs, () =>
      endpoint?.end({ verdict: 'success', durationMs, nowMs: queueing.nowMs }),
    )
    queueing.after(1, call)
  }
  queueing.after(0, call)
  queueing.runUntil(64_000)
  return (100 * inTime) / calls
}

const hanging: Paper = {
  id: 'N4',
  title: 'One of eleven servers takes 2 s: % of calls that finish within 1 s (Buoyant, 2016)',
  run: () => [
    {
      what: 'round robin',
      ours: percentWithinOneSecond(roundRobin()),
      published: '95',
      accepted: { min: 95.16, max: 95.76 },
    },
    {
      what: 'least loaded',
      ours: percentWithinOneSecond(leastLoaded),
      published: '99',
      accepted: { min: 99 },
    },
    {
      what: 'Holdfast: two choices by peak EWMA',
      ours: percentWithinOneSecond(peakEwma),
      published: '99.9',
      accepted: { min: 99.6 },
    },
  ],
}

/**
 * Returns the percentage of traffic that a failing server receives after 100 s. Ten servers take 10
 * ms at 70% load, and one of them returns 503 in 0.5 ms.
 */
export function percentToFailingServer(penaltyMs: number, pick: PickEndpoint): number {
  const queueing = new QueueSimulator(5)
  const balancer = new LoadBalancer({ penaltyMs })
  balancer.update(names(10), 0)
  let [picks, failingPicks] = [0, 0]
  queueing.arrivals(
    () => 0.7,
    () => {
      const endpoint = pick(balancer, queueing)
      endpoint?.begin()
      const isFailing = endpoint?.id === '0'
      if (queueing.nowMs > 100_000) picks += 1
      if (queueing.nowMs > 100_000 && isFailing) failingPicks += 1
      const durationMs = isFailing ? 0.5 : queueing.exponentialMs(10)
      const verdict = isFailing ? 'failure' : 'success'
      queueing.after(durationMs, () =>
        endpoint?.end({ verdict, durationMs, nowMs: queueing.nowMs }),
      )
    },
  )
  queueing.runUntil(130_000)
  return (100 * failingPicks) / picks
}

const failingFast: Paper = {
  id: 'N5',
  title: 'One of ten replicas fails in 0.5 ms: % of traffic that it receives',
  run: () => {
    const byPending = percentToFailingServer(0, fewerPending)
    return [
      {
        what: 'round robin',
        ours: percentToFailingServer(0, roundRobin()),
        published: '10.0',
        accepted: { min: 9.5, max: 10.5 },
      },
      {
        what: 'two choices by pending calls',
        ours: byPending,
        published: '16.0',
        accepted: { min: 10.5 },
      },
      {
        what: 'two choices by peak EWMA, no penalty',
        ours: percentToFailingServer(0, peakEwma),
        published: '20.1',
        accepted: { min: byPending },
      },
      {
        what: 'Holdfast: peak EWMA with a failure penalty',
        ours: percentToFailingServer(5_000, peakEwma),
        published: '0.01',
        accepted: { max: 0.1 },
      },
    ]
  },
}

const BINS = 1_000_000

function maxLoadWithOneChoice(): number {
  const draw = seededRandom(6)
  const bins = new Uint16Array(BINS)
  for (let ball = 0; ball < BINS; ball += 1) {
    const bin = Math.floor(draw() * BINS)
    bins[bin] = (bins[bin] ?? 0) + 1
  }
  return bins.reduce((most, each) => Math.max(most, each), 0)
}

function maxLoadWithTwoChoices(): number {
  const draw = seededRandom(6)
  const balancer = new LoadBalancer()
  balancer.update(names(BINS), 0)
  for (let ball = 0; ball < BINS; ball += 1) balancer.pick(0, draw)?.begin()
  return balancer.endpoints().reduce((most, each) => Math.max(most, each.pending()), 0)
}

const ballsInBins: Paper = {
  id: 'N6',
  title: 'Longest queue after 1,000,000 unfinished calls to 1,000,000 endpoints (Mitzenmacher)',
  run: () => [
    {
      what: 'one random choice',
      ours: maxLoadWithOneChoice(),
      published: '8',
      accepted: { min: 6, max: 10 },
    },
    {
      what: 'Holdfast: two random choices',
      ours: maxLoadWithTwoChoices(),
      published: '4',
      accepted: { max: 4 },
    },
  ],
}

export const endpointPapers: readonly Paper[] = [hanging, failingFast, ballsInBins]
