/**
 * Experiments on admission control and load shedding under overload (N7, N8, N9, N10 and N14).
 *
 * The model is a single worker with an explicit CPU cost, because work is free in virtual time and
 * could not otherwise overload it. A request takes 1 ms on the worker and 5 ms in a dependency, a
 * rejection takes 0.05 ms on the worker, and callers time out after 250 ms.
 */
import {
  AdmissionController,
  criticalities,
  type Criticality,
  priorityLevel,
} from '../../../src/calls/policy/admission.ts'
import { LatencyHistogram } from '../../../src/calls/policy/latency-histogram.ts'
import { percentile, QueueSimulator } from '../../support/queue-simulator.ts'
import { type Measurement, type Paper } from './paper.ts'

/** The arrival rate, the cost of a request, and the service's overload protection. */
export interface Load {
  /** Arrivals per millisecond. The capacity is 1 / workMs. */
  readonly perMs: number
  readonly seed?: number
  readonly fromMs: number
  readonly untilMs: number
  readonly workMs?: number
  readonly dependencyMs?: (nowMs: number) => number
  readonly hasAdmissionControl?: boolean
  /**
   * Rejects a dequeued request if its remaining time is below this quantile of recent latencies.
   */
  readonly rejectBelow?: number | 'expired' | 'never'
}

/** The results of a run. */
export interface LoadResult {
  readonly goodPerSecond: number
  /** The fraction of requests of each criticality that were served in time. */
  readonly served: Readonly<Record<Criticality, number>>
  readonly rejectedRatio: number
  readonly latencies: readonly { readonly atMs: number; readonly durationMs: number }[]
}

const TIMEOUT_MS = 250
const REJECT_MS = 0.05

const zero = (): Record<Criticality, number> => ({
  'critical-plus': 0,
  critical: 0,
  'sheddable-plus': 0,
  sheddable: 0,
})
const sum = (counts: Readonly<Record<Criticality, number>>): number =>
  criticalities.reduce((total, each) => total + counts[each], 0)

/** Simulates the service and its callers, and measures between `fromMs` and `untilMs`. */
class Service {
  readonly #load: Required<Load>
  readonly #queueing: QueueSimulator
  readonly #admission = new AdmissionController(0)
  readonly #latency = new LatencyHistogram()
  readonly #queue: { sinceMs: number; class: Criticality; isAdmitted: boolean }[] = []
  readonly #arrived = zero()
  readonly #inTime = zero()
  readonly #latencies: { atMs: number; durationMs: number }[] = []
  #first = 0
  #rejected = 0
  #isBusy = false

  constructor(load: Load) {
    this.#load = {
      seed: 1,
      workMs: 1,
      dependencyMs: () => 5,
      hasAdmissionControl: true,
      rejectBelow: 0.9,
      ...load,
    }
    this.#queueing = new QueueSimulator(this.#load.seed)
  }

  measure(): LoadResult {
    const { perMs, fromMs, untilMs } = this.#load
    this.#queueing.arrivals(
      () => perMs,
      () => this.#arrive(),
    )
    this.#queueing.runUntil(untilMs)
    const served = zero()
    for (const each of criticalities) served[each] = this.#inTime[each] / this.#arrived[each]
    return {
      goodPerSecond: (sum(this.#inTime) * 1_000) / (untilMs - fromMs),
      served,
      rejectedRatio: this.#rejected / sum(this.#arrived),
      latencies: this.#latencies,
    }
  }

  #arrive(): void {
    const { nowMs, random } = this.#queueing
    const { hasAdmissionControl, fromMs } = this.#load
    const criticality = criticalities[Math.floor(random() * criticalities.length)] ?? 'critical'
    const oldestWaitMs = nowMs - (this.#queue[this.#first]?.sinceMs ?? nowMs)
    const level = priorityLevel(criticality, random() * 128)
    const isAdmitted =
      !hasAdmissionControl || this.#admission.tryAdmit({ level, nowMs, oldestWaitMs }, random)
    if (nowMs >= fromMs) {
      this.#arrived[criticality] += 1
      if (!isAdmitted) this.#rejected += 1
    }
    this.#queue.push({ sinceMs: nowMs, class: criticality, isAdmitted })
    this.#work()
  }

  #work(): void {
    const job = this.#queue[this.#first]
    if (this.#isBusy || job === undefined) return
    this.#first += 1
    const waitedMs = this.#queueing.nowMs - job.sinceMs
    if (job.isAdmitted) this.#admission.recordDelay('loop', waitedMs)
    const isDone = job.isAdmitted && TIMEOUT_MS - waitedMs >= this.#neededMs()
    this.#isBusy = true
    const { workMs, dependencyMs } = this.#load
    const spentMs = isDone ? this.#queueing.exponentialMs(workMs) : REJECT_MS
    this.#queueing.after(spentMs, () => {
      this.#isBusy = false
      const restMs = dependencyMs(job.sinceMs)
      if (isDone) this.#queueing.after(restMs, () => this.#recordResponse(job, spentMs + restMs))
      this.#work()
    })
  }

  #neededMs(): number {
    const { rejectBelow } = this.#load
    if (rejectBelow === 'never') return Number.NEGATIVE_INFINITY
    if (rejectBelow === 'expired') return 0
    return this.#latency.quantile({ fraction: rejectBelow, nowMs: this.#queueing.nowMs }) ?? 0
  }

  #recordResponse(job: { sinceMs: number; class: Criticality }, withoutWaitMs: number): void {
    const { nowMs } = this.#queueing
    const durationMs = nowMs - job.sinceMs
    this.#admission.recordCompletion({ durationMs: withoutWaitMs, nowMs })
    this.#latency.record({ durationMs: withoutWaitMs, nowMs })
    if (job.sinceMs < this.#load.fromMs) return
    this.#latencies.push({ atMs: job.sinceMs, durationMs })
    if (durationMs <= TIMEOUT_MS) this.#inTime[job.class] += 1
  }
}

/** Measures the steady state at a load of `times` the capacity. */
export const measureSteadyState = (times: number, more: Partial<Load> = {}): LoadResult =>
  new Service({ perMs: times, fromMs: 5_000, untilMs: 15_000, ...more }).measure()

/** Returns the maximum goodput of one worker, given that each rejection also has a cost. */
export const maxGoodput = (times: number): number =>
  (1_000 - REJECT_MS * 1_000 * times) / (1 - REJECT_MS)

const goodput: Paper = {
  id: 'N7',
  title: 'Goodput per second under overload (capacity 1,000; a rejection costs 5% of a request)',
  run: () => [
    {
      what: '2x, no admission control or deadline',
      ours: measureSteadyState(2, { hasAdmissionControl: false, rejectBelow: 'never' })
        .goodPerSecond,
      published: '0',
      accepted: { max: 10 },
    },
    ...[1.2, 2, 4, 5, 10].map((times, index): Measurement => ({
      what: `${times}x, Holdfast; the maximum is ${Math.round(maxGoodput(times))}`,
      ours: measureSteadyState(times).goodPerSecond,
      published: ['941', '900', '801', '800 with a fixed limit of 50', '500'][index] ?? '',
      accepted: { min: 0.85 * maxGoodput(times) },
    })),
  ],
}

const drift: Paper = {
  id: 'N8',
  title: 'Median latency during 20 minutes at twice the capacity, ms',
  run: () => {
    const { latencies } = new Service({
      perMs: 0.4,
      workMs: 5,
      fromMs: 60_000,
      untilMs: 1_200_000,
    }).measure()
    const medianAt = (fromMs: number): number => {
      const minute = latencies.filter(({ atMs }) => atMs >= fromMs && atMs < fromMs + 60_000)
      return percentile(
        minute.map(({ durationMs }) => durationMs),
        0.5,
      )
    }
    const first = medianAt(60_000)
    return [
      { what: 'in the second minute', ours: first, published: 'flat', accepted: {} },
      {
        what: 'in the last minute',
        ours: medianAt(1_140_000),
        published: 'flat; Gradient2 drifts from a limit of 46 to 200',
        accepted: { max: 1.2 * first },
      },
    ]
  },
}

const falseShedding: Paper = {
  id: 'N9',
  title: 'A dependency becomes 20 times slower at 60% load: % rejected',
  run: () => {
    const { rejectedRatio } = new Service({
      perMs: 0.6,
      dependencyMs: (nowMs) => (nowMs < 10_000 ? 5 : 100),
      fromMs: 5_000,
      untilMs: 30_000,
    }).measure()
    return [
      {
        what: 'Holdfast',
        ours: 100 * rejectedRatio,
        published: 'Gradient2 47.3, Vegas 46.6, Envoy 3',
        accepted: { max: 2 },
      },
    ]
  },
}

/**
 * Returns the goodput at 1.2 times the capacity with the given rule for rejecting dequeued
 * requests.
 */
function goodputWithRule(
  rejectBelow: Required<Load>['rejectBelow'],
  seeds: readonly number[],
): number {
  const load = { hasAdmissionControl: false, rejectBelow, fromMs: 8_000, untilMs: 30_000 }
  const all = seeds.map((seed) => measureSteadyState(1.2, { ...load, seed }).goodPerSecond)
  return percentile(all, 0.5)
}

const deadlines: Paper = {
  id: 'N10',
  title:
    'Goodput per second by rejection rule, at 1.2x without admission control (median of 9 seeds)',
  run: (seeds) => {
    return [
      {
        what: 'nothing',
        ours: goodputWithRule('never', seeds),
        published: '0',
        accepted: { max: 10 },
      },
      {
        what: 'only expired requests',
        ours: goodputWithRule('expired', seeds),
        published: '350',
        accepted: { max: 500 },
      },
      {
        what: 'remaining time below the median latency',
        ours: goodputWithRule(0.5, seeds),
        published: '940',
        accepted: { min: 850 },
      },
      {
        what: 'Holdfast: remaining time below p90',
        ours: goodputWithRule(0.9, seeds),
        published: '995 at p99',
        accepted: { min: 950 },
      },
    ]
  },
}

const priorities: Paper = {
  id: 'N14',
  title: 'Four equally common criticalities at twice the capacity: % served in time',
  run: () => {
    const without = measureSteadyState(2, { hasAdmissionControl: false }).served
    const { served } = measureSteadyState(2)
    const line = (
      each: Criticality,
      published: string,
      accepted: Measurement['accepted'],
    ): Measurement => ({
      what: `${each}; ${Math.round(100 * without[each])} without admission control`,
      ours: 100 * served[each],
      published,
      accepted,
    })
    return [
      line('critical-plus', '100', { min: 99 }),
      line('critical', '85', { min: 70 }),
      line('sheddable-plus', '3', { max: 15 }),
      line('sheddable', '0', { max: 2 }),
    ]
  },
}

export const overloadPapers: readonly Paper[] = [
  goodput,
  drift,
  falseShedding,
  deadlines,
  priorities,
]
