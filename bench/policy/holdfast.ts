/**
 * Holdfast's retry, retry budget, circuit breaker, bulkhead and deadline policies around a plain function.
 *
 * The policies only make decisions, so this file drives them in the way that an edge does: it creates the attempt
 * scheduler only after a failure, and all deadlines share one timer wheel.
 */
import {
  attemptTimeoutMs,
  AttemptScheduler,
  type AttemptsPolicy,
  CircuitBreaker,
  type BreakerPermit,
  Bulkhead,
  RetryBudget,
  type AttemptStep,
} from '../../packages/holdfast/src/policy/index.ts'
import type { TimerHandle, TimerCallback } from '../../packages/holdfast/src/base/world/world.ts'
import {
  nodeClock,
  nodeRandom,
  createNodeTimerWheel,
  timerAt,
  type Timers,
} from '../../packages/holdfast/src/base/world/index.ts'

const DEADLINE_MS = 1_000
const ATTEMPTS_MAX = 3
const random = (): number => nodeRandom.float()

/** The state that all calls share. */
interface Policies<T> {
  readonly run: () => Promise<T>
  readonly timers: Timers
  readonly breaker: CircuitBreaker
  readonly bulkhead: Bulkhead<object>
  readonly policy: AttemptsPolicy
}

/** Wraps `run` in Holdfast's policies. */
export function withPolicies<T>(run: () => Promise<T>): () => Promise<T> {
  const budget = new RetryBudget({}, nodeClock.monotonicMs())
  const policies: Policies<T> = {
    run,
    timers: createNodeTimerWheel(),
    breaker: new CircuitBreaker(),
    bulkhead: new Bulkhead({ inFlightMax: 32 }),
    policy: { attemptsMax: ATTEMPTS_MAX, isIdempotent: true, budget },
  }
  return () => new Call(policies).begin()
}

/** One call, which consists of sequential attempts. */
class Call<T> implements TimerCallback {
  readonly #policies: Policies<T>
  #resolve: (value: T) => void = () => {}
  #reject: (error: unknown) => void = () => {}
  readonly #startMs: number = nodeClock.monotonicMs()
  /** Created after the first failure. */
  #attempts: AttemptScheduler | undefined
  /** The attempt in flight, or 0 between attempts. Results of earlier attempts are ignored. */
  #attempt = 0
  #permit: BreakerPermit | undefined
  #timer: TimerHandle | undefined

  constructor(policies: Policies<T>) {
    this.#policies = policies
  }

  begin(): Promise<T> {
    const { bulkhead, policy } = this.#policies
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      if (bulkhead.tryEnter())
        this.#send(1, this.#startMs, attemptTimeoutMs(policy, 1, DEADLINE_MS))
      else reject(new Error('full'))
    })
  }

  onTime(): void {
    this.#onFailure(this.#attempt, new Error('too late'))
  }

  #send(attempt: number, nowMs: number, limitMs: number): void {
    const { run, timers, breaker } = this.#policies
    this.#attempt = attempt
    this.#permit = breaker.tryAcquire(nowMs, random)
    if (this.#permit === undefined) return this.#onFailure(attempt, new Error('open'))
    this.#timer = timerAt({ clock: nodeClock, timers }, nowMs + limitMs, this)
    run().then(
      (value) => this.#onSuccess(attempt, value),
      (error: unknown) => this.#onFailure(attempt, error),
    )
  }

  #onSuccess(attempt: number, value: T): void {
    if (attempt !== this.#attempt) return
    const nowMs = this.#finishAttempt('success')
    this.#policies.bulkhead.leave(nowMs)
    if (attempt === 1) this.#policies.policy.budget.deposit()
    this.#resolve(value)
  }

  #onFailure(attempt: number, error: unknown): void {
    if (attempt !== this.#attempt) return
    const nowMs = this.#finishAttempt('failure')
    this.#attempts ??= this.#createScheduler()
    this.#applyStep(
      this.#attempts.onAttemptEnd({ attempt, class: 'ambiguous' }, nowMs, random),
      error,
    )
  }

  /** Cancels the timer and reports the result to the circuit breaker. Returns the current time. */
  #finishAttempt(verdict: 'success' | 'failure'): number {
    const nowMs = nodeClock.monotonicMs()
    this.#attempt = 0
    this.#timer?.cancel()
    if (this.#permit !== undefined)
      this.#policies.breaker.record(this.#permit, verdict, nowMs, random)
    return nowMs
  }

  #createScheduler(): AttemptScheduler {
    const attempts = new AttemptScheduler(this.#policies.policy, this.#startMs + DEADLINE_MS)
    attempts.begin(this.#startMs)
    return attempts
  }

  #applyStep(step: AttemptStep | undefined, error: unknown): void {
    const nowMs = nodeClock.monotonicMs()
    if (step?.step === 'send') return this.#send(step.attempt, nowMs, step.timeoutMs)
    if (step?.step === 'wait') {
      const onBackoffEnd = (): void =>
        this.#applyStep(this.#attempts?.onWaitElapsed(nodeClock.monotonicMs()), error)
      this.#policies.timers.after(step.delayMs, onBackoffEnd)
      return
    }
    this.#policies.bulkhead.leave(nowMs)
    this.#reject(error)
  }
}
