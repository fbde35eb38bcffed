/**
 * Tests that admission control keeps goodput near capacity, sheds in order of criticality, and does
 * not drift.
 *
 * The model is a service with one worker. Jobs need an explicit cost, because work takes no virtual
 * time and a service whose work is free cannot be overloaded. A job takes 1 ms of worker time plus
 * 5 ms of waiting on a dependency, a rejection takes 0.05 ms, and callers time out after 250 ms.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { AdmissionController, criticalities, type Criticality, priorityLevel } from './admission.ts'
import { percentile, QueueSimulator } from '../../../test/support/queue-simulator.ts'

interface Job {
  readonly sinceMs: number
  readonly criticality: Criticality
  readonly isAdmitted: boolean
}

interface Load {
  /** Arrivals per millisecond. The capacity is 1 / workMs. */
  readonly perMs: (nowMs: number) => number
  readonly untilMs: number
  /** Only requests that arrive at or after this time are measured. */
  readonly fromMs: number
  readonly workMs?: number
  readonly dependencyMs?: (nowMs: number) => number
  readonly rejectMs?: number
  /** Disables admission control. */
  readonly isAdmissionDisabled?: boolean
  /** Runs jobs even when they can no longer meet their deadline. */
  readonly ignoresDeadlines?: boolean
}

interface Measurement {
  readonly goodPerSecond: number
  /** The fraction of each class's requests that completed in time. */
  readonly served: Readonly<Record<Criticality, number>>
  readonly rejected: number
  readonly latencies: readonly { readonly atMs: number; readonly durationMs: number }[]
  readonly inTimeBySecond: readonly number[]
}

const TIMEOUT_MS = 250
/** The fraction of requests in each criticality class. */
const MIX: Readonly<Record<Criticality, number>> = {
  'critical-plus': 0.1,
  critical: 0.4,
  'sheddable-plus': 0.3,
  sheddable: 0.2,
}

function zeroCounts(): Record<Criticality, number> {
  return { 'critical-plus': 0, critical: 0, 'sheddable-plus': 0, sheddable: 0 }
}

function pickCriticality(draw: () => number): Criticality {
  let rest = draw()
  return criticalities.find((each) => (rest -= MIX[each]) < 0) ?? 'sheddable'
}

function sum(counts: Record<Criticality, number>): number {
  return criticalities.reduce((total, each) => total + counts[each], 0)
}

function measure(load: Load): Measurement {
  const { workMs = 1, dependencyMs = () => 5, rejectMs = 0.05 } = load
  const queueing = new QueueSimulator(1)
  const admission = new AdmissionController(0)
  const [arrived, inTime] = [zeroCounts(), zeroCounts()]
  const latencies: { atMs: number; durationMs: number }[] = []
  const inTimeBySecond: number[] = []
  const queue: Job[] = []
  let [first, rejected, isBusy] = [0, 0, false]

  const complete = (job: Job): void => {
    const durationMs = queueing.nowMs - job.sinceMs
    admission.recordCompletion({
      durationMs: workMs + dependencyMs(job.sinceMs),
      nowMs: queueing.nowMs,
    })
    if (job.sinceMs >= load.fromMs) latencies.push({ atMs: job.sinceMs, durationMs })
    if (durationMs > TIMEOUT_MS) return
    if (job.sinceMs >= load.fromMs) inTime[job.criticality] += 1
    const second = Math.floor(job.sinceMs / 1_000)
    inTimeBySecond[second] = (inTimeBySecond[second] ?? 0) + 1
  }
  const work = (): void => {
    const job = queue[first]
    if (isBusy || job === undefined) return
    first += 1
    if (job.isAdmitted) admission.recordDelay('loop', queueing.nowMs - job.sinceMs)

    // A job that cannot finish in time is rejected when it is dequeued, which costs `rejectMs`.
    const isLate = queueing.nowMs - job.sinceMs > TIMEOUT_MS - 10 && load.ignoresDeadlines !== true
    const isDone = job.isAdmitted && !isLate
    isBusy = true
    queueing.after(isDone ? queueing.exponentialMs(workMs) : rejectMs, () => {
      isBusy = false
      if (isDone) queueing.after(dependencyMs(job.sinceMs), () => complete(job))
      work()
    })
  }
  const arrive = (): void => {
    const criticality = pickCriticality(queueing.random)
    const { nowMs } = queueing
    const oldestWaitMs = nowMs - (queue[first]?.sinceMs ?? nowMs)
    const level = priorityLevel(criticality, queueing.random() * 128)
    const isAdmitted =
      load.isAdmissionDisabled === true ||
      admission.tryAdmit({ level, nowMs, oldestWaitMs }, queueing.random)
    if (nowMs >= load.fromMs) {
      arrived[criticality] += 1
      if (!isAdmitted) rejected += 1
    }
    queue.push({ sinceMs: nowMs, criticality, isAdmitted })
    work()
  }
  queueing.arrivals(() => load.perMs(queueing.nowMs), arrive)
  queueing.runUntil(load.untilMs)

  const served = zeroCounts()
  for (const each of criticalities) served[each] = inTime[each] / arrived[each]
  return {
    goodPerSecond: (sum(inTime) * 1_000) / (load.untilMs - load.fromMs),
    served,
    rejected: rejected / sum(arrived),
    latencies,
    inTimeBySecond,
  }
}

function measureSteadyLoad(times: number): Measurement {
  return measure({ perMs: () => times, fromMs: 5_000, untilMs: 15_000 })
}

test('goodput stays near capacity, minus the cost of rejections, from 1.2 to 10 times capacity', () => {
  for (const times of [1.2, 2, 4, 10]) {
    const possible = (1_000 - 0.05 * 1_000 * times) / (1 - 0.05)

    const { goodPerSecond } = measureSteadyLoad(times)

    assert.ok(goodPerSecond >= 0.9 * possible, `${times}x: ${goodPerSecond} of ${possible}`)
  }
})

test('without admission control or deadlines, no request completes in time at 1.2 times capacity', () => {
  const load = { perMs: () => 1.2, fromMs: 5_000, untilMs: 15_000 }

  assert.equal(
    measure({ ...load, isAdmissionDisabled: true, ignoresDeadlines: true }).goodPerSecond,
    0,
  )
})

function medianOf({ latencies }: Measurement): number {
  return percentile(
    latencies.map(({ durationMs }) => durationMs),
    0.5,
  )
}

test('with deadlines alone, critical requests fail like the rest and latency approaches the timeout', () => {
  const load = { perMs: () => 2, fromMs: 5_000, untilMs: 15_000 }

  const without = measure({ ...load, isAdmissionDisabled: true })
  const withAdmission = measure(load)

  assert.ok(without.served['critical-plus'] < 0.6, `${without.served['critical-plus']}`)
  assert.ok(medianOf(without) > 200, `${medianOf(without)} ms without admission control`)
  assert.ok(medianOf(withAdmission) < 60, `${medianOf(withAdmission)} ms with admission control`)
})

test('classes are shed in order, and critical-plus is still served at four times capacity', () => {
  for (const times of [2, 4]) {
    const { served } = measureSteadyLoad(times)

    assert.ok(served['critical-plus'] >= 0.99, `${times}x: ${served['critical-plus']}`)
    assert.ok(served['critical-plus'] >= served.critical)
    assert.ok(served.critical >= served['sheddable-plus'])
    assert.ok(served['sheddable-plus'] >= served.sheddable)
    assert.ok(served.sheddable < 0.1, `${times}x: ${served.sheddable}`)
  }
})

test('admit-ratio-is-bounded: nothing is rejected at half of capacity', () => {
  assert.equal(measureSteadyLoad(0.5).rejected, 0)
})

test('a dependency that becomes twenty times slower is not treated as overload', () => {
  const { rejected } = measure({
    perMs: () => 0.6,
    dependencyMs: (nowMs) => (nowMs < 10_000 ? 5 : 100),
    fromMs: 5_000,
    untilMs: 30_000,
  })

  assert.ok(rejected < 0.02, `${rejected * 100} % were rejected`)
})

test('goodput recovers within two seconds after load steps to five times capacity and back', () => {
  const { inTimeBySecond } = measure({
    perMs: (nowMs) => (nowMs >= 10_000 && nowMs < 20_000 ? 5 : 0.7),
    fromMs: 0,
    untilMs: 30_000,
  })
  const during = inTimeBySecond.slice(12, 20)
  const after = inTimeBySecond.slice(22, 29)

  assert.ok(Math.min(...during) >= 0.8 * 750, during.join(' '))
  assert.ok(Math.min(...after) >= 0.8 * 700, after.join(' '))
})

test('shedding-freezes-the-target: twenty minutes at twice capacity do not increase the delay', () => {
  const { latencies } = measure({
    perMs: () => 0.4,
    workMs: 5,
    fromMs: 60_000,
    untilMs: 1_200_000,
  })
  const median = (fromMs: number): number =>
    percentile(
      latencies
        .filter((each) => each.atMs >= fromMs && each.atMs < fromMs + 60_000)
        .map((each) => each.durationMs),
      0.5,
    )

  assert.ok(median(1_140_000) <= 1.2 * median(60_000), `${median(1_140_000)}`)
})

test('shedding-freezes-the-target: a slow service gets a target of twice its median latency, updated only while nothing is shed', () => {
  const admission = new AdmissionController(0)
  const arrive = (nowMs: number, oldestWaitMs: number): boolean =>
    admission.tryAdmit({ level: 0, nowMs, oldestWaitMs }, () => 0.5)
  for (let request = 0; request < 40; request += 1) {
    admission.recordCompletion({ durationMs: 100, nowMs: request * 10 })
    arrive(request * 10, 0)
  }
  const learned = admission.targetMs()
  assert.ok(learned >= 200 && learned < 210, `${learned}`)

  for (let request = 0; request < 4_000; request += 1) {
    arrive(500 + request, 1_000)
    if (request > 200) admission.recordCompletion({ durationMs: 900, nowMs: 500 + request })
  }

  assert.ok(admission.admitRatio() < 1)
  assert.equal(admission.targetMs(), learned)
})

/**
 * Returns the admit ratio when work waits 60 ms and every tenth caller has a different deadline.
 */
function admitRatioAfter(remainingMs: number, shortestMs: number): number {
  const admission = new AdmissionController(0)
  for (let request = 0; request < 1_000; request += 1) {
    const caller = request % 10 === 0 ? shortestMs : remainingMs
    admission.tryAdmit(
      { level: 0, nowMs: request, oldestWaitMs: 60, remainingMs: caller },
      () => 0.5,
    )
  }
  return admission.admitRatio()
}

test('small-delay-is-not-overload: nothing is shed while the delay is small relative to the shortest caller deadline', () => {
  assert.equal(admitRatioAfter(3_000, 3_000), 1)
  assert.equal(admitRatioAfter(3_000, 600), 1)
  assert.ok(admitRatioAfter(3_000, 200) < 1)
  assert.ok(admitRatioAfter(200, 200) < 1)
  assert.ok(admitRatioAfter(3_000, 0) < 1, 'a request without a deadline does not raise the target')
})

test('a service that was shedding admits everything again after an idle second', () => {
  const admission = new AdmissionController(0)
  for (let request = 0; request < 2_000; request += 1)
    admission.tryAdmit({ level: 0, nowMs: request, oldestWaitMs: 500 }, () => 0.5)
  assert.equal(admission.admitRatio(), 0.01)

  for (const nowMs of [3_000, 4_000])
    admission.tryAdmit({ level: 0, nowMs, oldestWaitMs: 0 }, () => 0.5)

  assert.equal(admission.admitRatio(), 1)
  assert.equal(
    admission.tryAdmit({ level: 0, nowMs: 4_001, oldestWaitMs: 0 }, () => 0.99),
    true,
  )
})

test('the first request after an idle hour is admitted', () => {
  const admission = new AdmissionController(0)
  const arrive = (nowMs: number, oldestWaitMs: number): boolean =>
    admission.tryAdmit({ level: 0, nowMs, oldestWaitMs }, () => 0.99)
  for (let request = 0; request < 2_090; request += 1) {
    admission.recordDelay('loop', 500)
    arrive(request, 500)
  }
  const lastOfMany = arrive(2_090, 500)

  const first = arrive(3_600_000, 0)

  assert.equal(lastOfMany, false)
  assert.equal(first, true)
  assert.equal(admission.admitRatio(), 1)
})

test('the admit ratio recovers from its minimum within four seconds of light traffic without queueing', () => {
  const admission = new AdmissionController(0)
  const arrive = (nowMs: number, oldestWaitMs: number): boolean =>
    admission.tryAdmit({ level: 0, nowMs, oldestWaitMs }, () => 0.5)
  for (let request = 0; request < 2_000; request += 1) arrive(request, 500)

  for (let request = 0; request < 800; request += 1) arrive(2_000 + request * 5, 0)

  assert.equal(admission.admitRatio(), 1)
})

test('the admit ratio stays within bounds and higher levels are admitted first', async () => {
  const window = fc.record({
    levels: fc.array(fc.nat({ max: 511 }), { minLength: 20, maxLength: 60 }),
    oldestWaitMs: fc.nat({ max: 200 }),
    finished: fc.nat({ max: 60 }),
  })
  await fc.assert(
    fc.property(fc.array(window, { maxLength: 20 }), (windows) => {
      const admission = new AdmissionController(0)
      for (const [index, { levels, oldestWaitMs, finished }] of windows.entries()) {
        const decisions = levels.map((level) => ({
          level,
          isIn: admission.tryAdmit({ level, nowMs: index * 200, oldestWaitMs }, () => 0.5),
        }))
        for (let each = 0; each < finished; each += 1)
          admission.recordCompletion({ durationMs: 5, nowMs: index * 200 })
        assert.ok(admission.admitRatio() >= 0.01 && admission.admitRatio() <= 1)
        if (index === 0) assert.ok(decisions.every(({ isIn: isAdmitted }) => isAdmitted))
        const admitted = decisions
          .filter(({ isIn: isAdmitted }) => isAdmitted)
          .map(({ level }) => level)
        const rejected = decisions
          .filter(({ isIn: isAdmitted }) => !isAdmitted)
          .map(({ level }) => level)
        assert.ok(Math.max(-1, ...rejected) <= Math.min(512, ...admitted))
      }
    }),
  )
})

test('admitted-fraction-follows-ratio: the admitted fraction matches the admit ratio, even within a single busy level', () => {
  const { rejected, goodPerSecond } = measureSteadyLoad(2)

  // Of 2,000 arrivals, 947 can be served if each rejection costs 0.05 ms.
  assert.ok(Math.abs(rejected - (1 - 947 / 2_000)) < 0.05, `${rejected}`)
  assert.ok(goodPerSecond > 850)
})

test('all calls of one user in one class have the same level', () => {
  assert.equal(priorityLevel('critical', 5), priorityLevel('critical', 5))
  assert.ok(priorityLevel('critical', 0) > priorityLevel('sheddable-plus', 127))
  assert.equal(priorityLevel('critical-plus', 127), 511)
})
