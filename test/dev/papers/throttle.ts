/**
 * Experiment that compares client-side throttling with server-side load shedding (N12).
 *
 * The service accepts a fixed number of requests per second and immediately rejects the rest, and
 * one client sends more than that. The published client drops requests locally, based on its recent
 * rejection rate. A Holdfast edge sends every first attempt and limits only retries, because the
 * service sheds load cheaply and by criticality.
 */
import { AttemptScheduler } from '../../../src/calls/policy/attempts.ts'
import { RetryBudget } from '../../../src/calls/policy/retry-budget.ts'
import { seededRandom } from '../../support/queue-simulator.ts'
import type { Measurement, Paper } from './paper.ts'

const CAPACITY_PER_S = 1_000
/** The client's window is two minutes, as published. */
const WINDOW_S = 120
const UNTIL_S = 300

/**
 * A server that accepts `CAPACITY_PER_S` evenly spaced requests per second and rejects the rest.
 */
class SaturatedServer {
  received = 0
  accepted = 0
  #freeAtMs = 0

  tryAccept(nowMs: number): boolean {
    this.received += 1
    if (nowMs < this.#freeAtMs) return false
    // At most 10 ms of idle capacity carries over, so this is a rate limit without a queue.
    this.#freeAtMs = Math.max(this.#freeAtMs, nowMs - 10) + 1_000 / CAPACITY_PER_S
    this.accepted += 1
    return true
  }
}

/** Adaptive throttle that counts requests and accepts per second over the last two minutes. */
class Throttle {
  readonly #k: number
  readonly #requests = new Map<number, number>()
  readonly #accepts = new Map<number, number>()
  #requestsSum = 0
  #acceptsSum = 0
  #second = 0

  constructor(k: number) {
    this.#k = k
  }

  /** Rejects locally with probability `max(0, (requests - K * accepts) / (requests + 1))`. */
  shouldReject(nowMs: number, roll: number): boolean {
    this.#expire(Math.floor(nowMs / 1_000))
    const probability = (this.#requestsSum - this.#k * this.#acceptsSum) / (this.#requestsSum + 1)
    this.#requests.set(this.#second, (this.#requests.get(this.#second) ?? 0) + 1)
    this.#requestsSum += 1
    return roll < probability
  }

  recordAccept(): void {
    this.#accepts.set(this.#second, (this.#accepts.get(this.#second) ?? 0) + 1)
    this.#acceptsSum += 1
  }

  #expire(second: number): void {
    for (; this.#second < second; this.#second += 1) {
      const old = this.#second + 1 - WINDOW_S
      this.#requestsSum -= this.#requests.get(old) ?? 0
      this.#acceptsSum -= this.#accepts.get(old) ?? 0
      this.#requests.delete(old)
      this.#accepts.delete(old)
    }
  }
}

/**
 * Returns the load that reaches the service, as a multiple of its capacity, once the window is
 * full.
 */
function measureThrottle(k: number, overload: number): number {
  const random = seededRandom(12)
  const server = new SaturatedServer()
  const throttle = new Throttle(k)
  const stepMs = 1_000 / (CAPACITY_PER_S * overload)
  let before = 0
  for (let nowMs = 0; nowMs < UNTIL_S * 1_000; nowMs += stepMs) {
    if (nowMs < WINDOW_S * 1_000) before = server.received
    if (!throttle.shouldReject(nowMs, random()) && server.tryAccept(nowMs)) throttle.recordAccept()
  }
  return (server.received - before) / (CAPACITY_PER_S * (UNTIL_S - WINDOW_S))
}

/**
 * Returns the attempts per call and the server's utilization for an edge with up to three attempts.
 */
function measureRetryBudget(overload: number): { readonly perCall: number; readonly used: number } {
  const random = seededRandom(12)
  const server = new SaturatedServer()
  const budget = new RetryBudget({}, 0)
  const stepMs = 1_000 / (CAPACITY_PER_S * overload)
  let calls = 0
  for (let nowMs = 0; nowMs < 60_000; nowMs += stepMs) {
    calls += 1
    const policy = { attemptsMax: 3, isIdempotent: true, budget }
    const attempts = new AttemptScheduler(policy, nowMs + 1_000)
    let step = attempts.begin(nowMs)
    while (step.step === 'send' || step.step === 'wait') {
      if (step.step === 'wait') step = attempts.onWaitElapsed(nowMs)
      else {
        const isServed = server.tryAccept(nowMs)
        const result = { attempt: step.attempt, class: isServed ? 'ok' : 'shed' } as const
        step = attempts.onAttemptEnd(result, nowMs, random)
      }
    }
  }
  return { perCall: server.received / calls, used: server.accepted / (CAPACITY_PER_S * 60) }
}

const near = (k: number): Measurement['accepted'] => ({ min: k * 0.95, max: k * 1.05 })

const throttling: Paper = {
  id: 'N12',
  title: 'Adaptive client throttling (SRE book) and a Holdfast edge, against a saturated service',
  run: () => [
    ...[2, 1.5].flatMap((k) =>
      [2, 10].map((overload) => ({
        what: `throttle, K = ${k}, at ${overload}x: requests per capacity`,
        ours: measureThrottle(k, overload),
        published: `${k}`,
        accepted: near(k),
      })),
    ),
    ...[2, 10].map((overload) => ({
      what: `Holdfast at ${overload}x: attempts per call`,
      ours: measureRetryBudget(overload).perCall,
      published: '3 with naive retries',
      accepted: { max: 1.1 },
    })),
    {
      what: 'Holdfast at 10x: server utilization',
      ours: measureRetryBudget(10).used,
      published: '1',
      accepted: { min: 0.99 },
    },
  ],
}

export const throttlePapers: readonly Paper[] = [throttling]
