/**
 * Experiments on recovery from a metastable failure after a ten-second stall (N2 and N11).
 *
 * The server takes 1 ms per request and has an unbounded queue. Callers arrive at random, time out
 * after 200 ms and retry. The failure is metastable because the server still processes abandoned
 * requests, while retries keep the queue full.
 */
import { edge } from '../../../src/calls/model/edge.ts'
import { AdmissionController, priorityLevel } from '../../../src/calls/policy/admission.ts'
import { AttemptScheduler } from '../../../src/calls/policy/attempts.ts'
import { type BreakerOptions, CircuitBreaker } from '../../../src/calls/policy/circuit-breaker.ts'
import { OUTCOME_TRAITS } from '../../../src/calls/policy/outcome-class.ts'
import type { OutcomeClass } from '../../../src/core/http/status.ts'
import { RetryBudget } from '../../../src/calls/policy/retry-budget.ts'
import { payments } from '../../support/payments.ts'
import { QueueSimulator } from '../../support/queue-simulator.ts'
import { type Measurement, type Paper } from './paper.ts'

interface Options {
  /** Calls per millisecond. The capacity is 1. */
  readonly load: number
  readonly attemptsMax: number
  readonly hasBudget?: boolean
  readonly breaker?: BreakerOptions | undefined
  /** Enables admission control, and rejects requests that cannot finish before their deadline. */
  readonly hasAdmissionControl?: boolean
}

const TIMEOUT_MS = 200
const STALL_FROM_MS = 30_000
const STALL_UNTIL_MS = 40_000
const UNTIL_MS = 180_000
/** A system that takes longer than this to recover counts as never recovering. */
const NEVER_S = 134
/** The resolution of the measured recovery time. */
const STEP_MS = 100
const HEALTHY_S = 5
/** Almost every call has finished this long after it started. */
const SETTLED_MS = 1_000
const REJECT_MS = 0.05
/**
 * The estimated time that a request needs: the p90 of an exponential distribution with a mean of 1
 * ms.
 */
const NEEDED_MS = 2.3

interface Job {
  readonly sinceMs: number
  readonly isAdmitted: boolean
  readonly respond: (outcome: OutcomeClass) => void
}

/**
 * Returns the seconds from the end of the stall until 90% of calls succeed for five seconds, or
 * Infinity.
 */
function recoveryS(options: Options, seed = 3): number {
  return new Stall(options, seed).recoveryS()
}

class Stall {
  readonly #options: Options
  readonly #queueing: QueueSimulator
  readonly #budget: RetryBudget
  readonly #breaker: CircuitBreaker | undefined
  readonly #admission = new AdmissionController(0)
  readonly #queue: Job[] = []
  /** Call counts, indexed by the `STEP_MS` interval in which the call started. */
  readonly #started: number[] = []
  readonly #succeeded: number[] = []
  #first = 0
  #isBusy = false

  constructor(options: Options, seed: number) {
    this.#options = options
    this.#queueing = new QueueSimulator(seed)
    this.#budget = new RetryBudget(options.hasBudget === true ? {} : { retriesMax: 1e9 }, 0)
    this.#breaker = options.breaker && new CircuitBreaker(options.breaker)
  }

  recoveryS(): number {
    this.#queueing.arrivals(
      () => this.#options.load,
      () => this.#call(),
    )
    const healthyMs = HEALTHY_S * 1_000 + SETTLED_MS
    for (let fromMs = STALL_UNTIL_MS; fromMs + healthyMs <= UNTIL_MS; fromMs += STEP_MS) {
      this.#queueing.runUntil(fromMs + healthyMs)
      if (this.#isHealthyFrom(fromMs)) return (fromMs - STALL_UNTIL_MS) / 1_000
    }
    return Number.POSITIVE_INFINITY
  }

  /** Returns whether 90% of calls succeeded in each of the next `HEALTHY_S` seconds. */
  #isHealthyFrom(fromMs: number): boolean {
    const perSecond = 1_000 / STEP_MS
    const inSecond = (counts: readonly number[], second: number): number => {
      const first = fromMs / STEP_MS + second * perSecond
      return counts.slice(first, first + perSecond).reduce((sum, each) => sum + each, 0)
    }
    return Array.from({ length: HEALTHY_S }, (_, second) => second).every(
      (second) => inSecond(this.#succeeded, second) >= 0.9 * inSecond(this.#started, second),
    )
  }

  #call(): void {
    const step = Math.floor(this.#queueing.nowMs / STEP_MS)
    this.#started[step] = (this.#started[step] ?? 0) + 1
    const done = (): void => {
      this.#succeeded[step] = (this.#succeeded[step] ?? 0) + 1
    }
    if (this.#options.hasBudget === true) return this.#callWithBudget(done)
    this.#callWithNaiveRetry(1, done)
  }

  /** Retries immediately, as most programs do. */
  #callWithNaiveRetry(attempt: number, done: () => void): void {
    this.#send((outcome) => {
      if (outcome === 'ok') done()
      else if (attempt < this.#options.attemptsMax) this.#callWithNaiveRetry(attempt + 1, done)
    })
  }

  /** Retries as an edge does. The deadline leaves time for all attempts. */
  #callWithBudget(done: () => void): void {
    const { attemptsMax } = this.#options
    const policy = { attemptsMax, isIdempotent: true, budget: this.#budget }
    const { random } = this.#queueing
    const attempts = new AttemptScheduler(policy, this.#queueing.nowMs + 5_000)
    const follow = (step: ReturnType<AttemptScheduler['begin']>): void => {
      if (step.step === 'wait')
        this.#queueing.after(step.delayMs, () =>
          follow(attempts.onWaitElapsed(this.#queueing.nowMs)),
        )
      if (step.step === 'send')
        this.#send((outcome) => {
          if (outcome === 'ok') done()
          const result = { attempt: step.attempt, class: outcome }
          follow(attempts.onAttemptEnd(result, this.#queueing.nowMs, random))
        })
    }
    follow(attempts.begin(this.#queueing.nowMs))
  }

  #send(onOutcome: (outcome: OutcomeClass) => void): void {
    const { nowMs, random } = this.#queueing
    const permit = this.#breaker?.tryAcquire(nowMs, random)
    if (this.#breaker !== undefined && permit === undefined) return onOutcome('local')
    let isFinished = false
    const respond = (outcome: OutcomeClass): void => {
      if (isFinished) return
      isFinished = true
      const verdict = OUTCOME_TRAITS[outcome].circuit
      if (permit !== undefined) this.#breaker?.record(permit, verdict, this.#queueing.nowMs, random)
      onOutcome(outcome)
    }
    this.#queueing.after(TIMEOUT_MS, () => respond('ambiguous'))
    this.#queue.push({ sinceMs: nowMs, isAdmitted: this.#isAdmitted(nowMs), respond })
    this.#work()
  }

  #isAdmitted(nowMs: number): boolean {
    if (this.#options.hasAdmissionControl !== true) return true
    const { random } = this.#queueing
    const oldestWaitMs = nowMs - (this.#queue[this.#first]?.sinceMs ?? nowMs)
    return this.#admission.tryAdmit(
      { level: priorityLevel('critical', random() * 128), nowMs, oldestWaitMs },
      random,
    )
  }

  #work(): void {
    const { nowMs } = this.#queueing
    const isStalled = nowMs >= STALL_FROM_MS && nowMs < STALL_UNTIL_MS
    const job = this.#queue[this.#first]
    if (this.#isBusy || job === undefined) return
    this.#isBusy = true
    if (isStalled) return this.#queueing.after(STALL_UNTIL_MS - nowMs, () => this.#free())
    this.#first += 1
    const waitedMs = nowMs - job.sinceMs
    if (this.#options.hasAdmissionControl === true) this.#admission.recordDelay('loop', waitedMs)
    const isTooLate =
      this.#options.hasAdmissionControl === true && TIMEOUT_MS - waitedMs < NEEDED_MS
    const isDone = job.isAdmitted && !isTooLate
    const spentMs = isDone ? this.#queueing.exponentialMs(1) : REJECT_MS
    this.#queueing.after(spentMs, () => {
      if (isDone)
        this.#admission.recordCompletion({ durationMs: spentMs, nowMs: this.#queueing.nowMs })
      job.respond(isDone ? 'ok' : 'shed')
      this.#free()
    })
  }

  #free(): void {
    this.#isBusy = false
    this.#work()
  }
}

const threshold = (load: number, attemptsMax: number, published: string): Measurement => ({
  what: `load ${load}, ${attemptsMax} ${attemptsMax === 1 ? 'attempt' : 'attempts'}`,
  ours: recoveryS({ load, attemptsMax }),
  published,
  accepted: published.startsWith('never') ? { min: NEVER_S } : { max: NEVER_S },
})

const thresholds: Paper = {
  id: 'N2',
  title: 'Seconds to recover without protection (in theory, it recovers if load x attempts < 1)',
  run: () => {
    return [
      threshold(0.15, 4, 'recovers'),
      threshold(0.2, 4, 'recovers'),
      threshold(0.24, 4, 'never; theory 240'),
      threshold(0.45, 2, 'recovers'),
      threshold(0.55, 2, 'never'),
      threshold(0.8, 1, '37; theory 40'),
    ]
  },
}

/** The default circuit breaker options of an edge. */
const defaultBreaker = edge(payments, { only: 'all', deadline: '5s' }).balance.policy.breaker

const recovery: Paper = {
  id: 'N11',
  title: 'Seconds to recover from a 10 s stall at load 0.8 with 4 attempts (worst of 9 seeds)',
  run: (seeds) => {
    const base = { load: 0.8, attemptsMax: 4 }
    const both = { ...base, hasBudget: true, hasAdmissionControl: true }
    const worst = (options: Options): number =>
      Math.max(...seeds.map((seed) => recoveryS(options, seed)))
    const line = (
      what: string,
      options: Options,
      published: string,
      accepted: Measurement['accepted'] = {},
    ): Measurement => ({ what, ours: worst(options), published, accepted })
    return [
      {
        what: 'no protection (one seed)',
        ours: recoveryS(base),
        published: 'never',
        accepted: { min: NEVER_S },
      },
      line('retry budget only', { ...base, hasBudget: true }, '39', { min: 10 }),
      line('circuit breaker only', { ...base, breaker: {} }, '13'),
      line('admission control only', { ...base, hasAdmissionControl: true }, '1'),
      line('retry budget and admission control', both, '1', { max: 2 }),
      line('both, and a breaker that doubles its open time', { ...both, breaker: {} }, '-'),
      line('Holdfast: both, and the default breaker', { ...both, breaker: defaultBreaker }, '1', {
        max: 2,
      }),
    ]
  },
}

export const metastablePapers: readonly Paper[] = [thresholds, recovery]
