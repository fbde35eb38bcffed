/**
 * A stall of ten seconds, and whether the system comes back: N2 and N11.
 *
 * Method: a server of 1 ms a request with an endless queue, and callers that arrive at random, wait
 * for 200 ms and try again. What makes it metastable: the work that nobody waits for any more is done
 * all the same, and the retries keep it coming.
 */
import { edge } from '../../packages/holdfast/src/model/index.ts'
import {
  AdmissionController,
  AttemptScheduler,
  CircuitBreaker,
  priorityLevel,
  type OutcomeClass,
  OUTCOME_TRAITS,
  RetryBudget,
} from '../../packages/holdfast/src/policy/index.ts'
import type { BreakerOptions } from '../../packages/holdfast/src/policy/circuit-breaker.ts'
import { payments } from '../support/payments.ts'
import { QueueSimulator } from '../support/queueing.ts'
import { type Line, type Paper, seeds } from './paper.ts'

interface Options {
  /** Calls in a millisecond, of which one could be served. */
  readonly load: number
  readonly attemptsMax: number
  readonly hasBudget?: boolean
  readonly breaker?: BreakerOptions | undefined
  /** The service refuses what it cannot finish in time, and lets in what fits. */
  readonly isAdmitting?: boolean
}

const PATIENCE_MS = 200
const STALL_FROM_MS = 30_000
const STALL_UNTIL_MS = 40_000
const UNTIL_MS = 180_000
/** What has not come back by then is not counted as coming back. */
const NEVER_S = 134
/** The moment of the return is told to this, in ms. */
const STEP_MS = 100
const WELL_S = 5
/** So long after it was begun a call has ended, in ms: nearly all have. */
const SETTLED_MS = 1_000
const REJECT_MS = 0.05
/** The estimate of what a request needs: p90 of 1 ms on average, exponential. */
const NEEDED_MS = 2.3

interface Job {
  readonly sinceMs: number
  readonly isAdmitted: boolean
  readonly answer: (outcome: OutcomeClass) => void
}

/** Seconds from the end of the stall until nine of ten calls succeed for five seconds; or Infinity. */
function recoveryS(options: Options, seed = 3): number {
  return new Stall(options, seed).recoveryS()
}

class Stall {
  readonly #options: Options
  readonly #queueing: QueueSimulator
  readonly #budget: RetryBudget
  readonly #breaker: CircuitBreaker | undefined
  readonly #door = new AdmissionController({}, 0)
  readonly #queue: Job[] = []
  /** By the step of `STEP_MS` in which a call began. */
  readonly #begun: number[] = []
  readonly #done: number[] = []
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
    const wellMs = WELL_S * 1_000 + SETTLED_MS
    for (let fromMs = STALL_UNTIL_MS; fromMs + wellMs <= UNTIL_MS; fromMs += STEP_MS) {
      this.#queueing.runUntil(fromMs + wellMs)
      if (this.#isWellFrom(fromMs)) return (fromMs - STALL_UNTIL_MS) / 1_000
    }
    return Number.POSITIVE_INFINITY
  }

  /** True if nine of ten calls succeeded in each of the next seconds. */
  #isWellFrom(fromMs: number): boolean {
    const perSecond = 1_000 / STEP_MS
    const inSecond = (counts: readonly number[], second: number): number => {
      const first = fromMs / STEP_MS + second * perSecond
      return counts.slice(first, first + perSecond).reduce((sum, each) => sum + each, 0)
    }
    return Array.from({ length: WELL_S }, (_, second) => second).every(
      (second) => inSecond(this.#done, second) >= 0.9 * inSecond(this.#begun, second),
    )
  }

  #call(): void {
    const step = Math.floor(this.#queueing.nowMs / STEP_MS)
    this.#begun[step] = (this.#begun[step] ?? 0) + 1
    const done = (): void => {
      this.#done[step] = (this.#done[step] ?? 0) + 1
    }
    if (this.#options.hasBudget === true) return this.#scheduled(done)
    this.#naive(1, done)
  }

  /** Retries at once, as most programs do. */
  #naive(attempt: number, done: () => void): void {
    this.#send((outcome) => {
      if (outcome === 'ok') done()
      else if (attempt < this.#options.attemptsMax) this.#naive(attempt + 1, done)
    })
  }

  /** Retries as our edge does. The deadline leaves time for all attempts. */
  #scheduled(done: () => void): void {
    const { attemptsMax } = this.#options
    const policy = { attemptsMax, isIdempotent: true, budget: this.#budget }
    const { random } = this.#queueing
    const attempts = new AttemptScheduler(policy, this.#queueing.nowMs + 5_000)
    const follow = (step: ReturnType<AttemptScheduler['begin']>): void => {
      if (step.step === 'wait')
        this.#queueing.after(step.delayMs, () => follow(attempts.onWaitElapsed(this.#queueing.nowMs)))
      if (step.step === 'send')
        this.#send((outcome) => {
          if (outcome === 'ok') done()
          const told = { attempt: step.attempt, class: outcome }
          follow(attempts.onAttemptEnd(told, this.#queueing.nowMs, random))
        })
    }
    follow(attempts.begin(this.#queueing.nowMs))
  }

  #send(ended: (outcome: OutcomeClass) => void): void {
    const { nowMs, random } = this.#queueing
    const permit = this.#breaker?.tryAcquire(nowMs, random)
    if (this.#breaker !== undefined && permit === undefined) return ended('local')
    let isOver = false
    const answer = (outcome: OutcomeClass): void => {
      if (isOver) return
      isOver = true
      const verdict = OUTCOME_TRAITS[outcome].circuit
      if (permit !== undefined) this.#breaker?.record(permit, verdict, this.#queueing.nowMs, random)
      ended(outcome)
    }
    this.#queueing.after(PATIENCE_MS, () => answer('ambiguous'))
    this.#queue.push({ sinceMs: nowMs, isAdmitted: this.#isAdmitted(nowMs), answer })
    this.#work()
  }

  #isAdmitted(nowMs: number): boolean {
    if (this.#options.isAdmitting !== true) return true
    const { random } = this.#queueing
    const oldestWaitMs = nowMs - (this.#queue[this.#first]?.sinceMs ?? nowMs)
    return this.#door.tryAdmit(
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
    if (this.#options.isAdmitting === true) this.#door.recordDelay('loop', waitedMs)
    const isHopeless = this.#options.isAdmitting === true && PATIENCE_MS - waitedMs < NEEDED_MS
    const isDone = job.isAdmitted && !isHopeless
    const spentMs = isDone ? this.#queueing.exponentialMs(1) : REJECT_MS
    this.#queueing.after(spentMs, () => {
      if (isDone) this.#door.recordCompletion({ durationMs: spentMs, nowMs: this.#queueing.nowMs })
      job.answer(isDone ? 'ok' : 'shed')
      this.#free()
    })
  }

  #free(): void {
    this.#isBusy = false
    this.#work()
  }
}

const threshold = (load: number, attemptsMax: number, published: string): Line => ({
  what: `load ${load}, ${attemptsMax} ${attemptsMax === 1 ? 'attempt' : 'attempts'}`,
  ours: recoveryS({ load, attemptsMax }),
  published,
  accepted: published.startsWith('never') ? { min: NEVER_S } : { max: NEVER_S },
})

const thresholds: Paper = {
  id: 'N2',
  title: 'Without any control: seconds until a system comes back (theory: if load x attempts < 1)',
  run: () => {
    return [
      threshold(0.15, 4, 'comes back'),
      threshold(0.2, 4, 'comes back'),
      threshold(0.24, 4, 'never; theory 240'),
      threshold(0.45, 2, 'comes back'),
      threshold(0.55, 2, 'never'),
      threshold(0.8, 1, '37; theory 40'),
    ]
  },
}

/** The circuit of an edge that says nothing about it. */
const ours = edge(payments, { deadline: '5s' }).balance.policy.breaker

const recovery: Paper = {
  id: 'N11',
  title:
    'Load 0.8, 4 attempts, a stall of 10 s: seconds until the system comes back, the worst of 9 seeds',
  run: () => {
    const base = { load: 0.8, attemptsMax: 4 }
    const both = { ...base, hasBudget: true, isAdmitting: true }
    const worst = (options: Options): number =>
      Math.max(...seeds.map((seed) => recoveryS(options, seed)))
    const line = (
      what: string,
      options: Options,
      published: string,
      accepted: Line['accepted'] = {},
    ): Line => ({ what, ours: worst(options), published, accepted })
    return [
      {
        what: 'no control (one seed)',
        ours: recoveryS(base),
        published: 'never',
        accepted: { min: NEVER_S },
      },
      line('budget alone', { ...base, hasBudget: true }, '39', { min: 10 }),
      line('breaker alone', { ...base, breaker: {} }, '13'),
      line('admission alone', { ...base, isAdmitting: true }, '1'),
      line('budget and admission', both, '1', { max: 2 }),
      line('both, and a circuit that doubles its time', { ...both, breaker: {} }, '-'),
      line('ours: both, and the circuit of every edge', { ...both, breaker: ours }, '1', {
        max: 2,
      }),
    ]
  },
}

/** The experiments about a system that does not come back. */
export const metastablePapers: readonly Paper[] = [thresholds, recovery]
