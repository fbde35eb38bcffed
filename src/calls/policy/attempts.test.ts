import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  type AttemptOutcome,
  AttemptScheduler,
  type AttemptsPolicy,
  type AttemptStep,
} from './attempts.ts'
import { RetryBudget } from './retry-budget.ts'
import { Hedge } from './hedge.ts'
import type { OutcomeClass } from '../../core/http/status.ts'
import { OUTCOME_TRAITS } from './outcome-class.ts'
import { seededRandom } from '../../../test/support/queue-simulator.ts'

const middle = (): number => 0.5
const NEVER = Number.POSITIVE_INFINITY

function createPolicy(changes: Partial<AttemptsPolicy> = {}): AttemptsPolicy {
  return {
    attemptsMax: 3,
    isIdempotent: true,
    budget: new RetryBudget({ refillIntervalMs: NEVER }, 0),
    ...changes,
  }
}

/**
 * Ends each attempt immediately with the next outcome and skips waits. Returns the attempt count
 * and the last step.
 */
function play(
  policy: AttemptsPolicy,
  outcomes: readonly (OutcomeClass | Omit<AttemptOutcome, 'attempt'>)[],
): { readonly sent: number; readonly end: AttemptStep } {
  const attempts = new AttemptScheduler(policy, 60_000)
  let step = attempts.begin(0)
  let sent = 0
  for (const each of outcomes) {
    if (step.step !== 'send') return { sent, end: step }
    sent += 1
    const outcome = typeof each === 'string' ? { class: each } : each
    step = attempts.onAttemptEnd({ attempt: step.attempt, ...outcome }, 0, middle)
    if (step.step === 'wait') step = attempts.onWaitElapsed(step.delayMs)
  }
  return { sent, end: step }
}

function expectSettled(end: AttemptStep): Extract<AttemptStep, { readonly step: 'settle' }> {
  assert.equal(end.step, 'settle')
  return end
}

test('a success settles the call, and only a first-attempt success deposits a token', () => {
  const budget = new RetryBudget({ retriesMax: 2, refillIntervalMs: NEVER }, 0)
  budget.tryWithdraw(0)

  play(createPolicy({ budget }), ['ok'])
  assert.equal(budget.retriesLeft(0), 1.1)
  play(createPolicy({ budget }), ['rejected', 'ok'])

  assert.ok(Math.abs(budget.retriesLeft(0) - 0.1) < 1e-9)
})

test('sent-attempts-are-bounded, last-possible-effect-is-reported: the call stops after three rejected attempts and reports the last failure', () => {
  const { sent, end } = play(createPolicy(), ['rejected', 'rejected', 'rejected', 'ok'])

  assert.equal(sent, 3)
  assert.equal(expectSettled(end).attempt, 3)
  assert.equal(expectSettled(end).reason, 'attempts-exhausted')
  assert.equal(expectSettled(end).mayHaveEffect, false)
})

test('possible-effect-stops-unsafe-retries: a non-idempotent call is retried only after an attempt that had no effect', () => {
  const once = createPolicy({ isIdempotent: false })
  for (const outcomeClass of ['ambiguous', 'invalid', 'failed', 'client', 'local'] as const)
    assert.equal(play(once, [outcomeClass, 'ok']).sent, 1, outcomeClass)
  for (const outcomeClass of ['not-sent', 'rejected', 'throttled'] as const)
    assert.equal(play(once, [outcomeClass, 'ok']).sent, 2, outcomeClass)
})

test('two-unknown-effects-stop-retries: a timeout is retried once, and a second timeout ends the call even if attempts remain', () => {
  const policy = createPolicy({ attemptsMax: 5 })

  assert.equal(play(policy, ['ambiguous', 'ambiguous', 'ok']).sent, 2)
  assert.equal(play(policy, ['ambiguous', 'rejected', 'rejected', 'invalid', 'ok']).sent, 4)
})

test('refusals, server failures, client errors and cancellations are final', () => {
  for (const outcomeClass of ['refused', 'failed', 'client', 'cancelled'] as const) {
    const { sent, end } = play(createPolicy(), [outcomeClass, 'ok'])
    assert.equal(sent, 1)
    assert.equal(expectSettled(end).reason, 'final')
    assert.equal(expectSettled(end).suppressesRetries, false)
  }
})

test('extra-attempts-are-charged: the first retry of an attempt that was never sent is free, and all others use the budget', () => {
  const budget = new RetryBudget({ retriesMax: 1, refillIntervalMs: NEVER }, 0)

  assert.equal(play(createPolicy({ budget }), ['not-sent', 'not-sent', 'not-sent']).sent, 3)
  assert.equal(budget.retriesLeft(0), 0)
  assert.equal(play(createPolicy({ budget }), ['not-sent', 'not-sent', 'ok']).sent, 2)
  assert.equal(play(createPolicy({ budget }), ['rejected', 'ok']).sent, 1)
})

test('a shed attempt does not deposit a token', () => {
  const budget = new RetryBudget({ retriesMax: 2, refillIntervalMs: NEVER }, 0)
  budget.tryWithdraw(0)

  play(createPolicy({ budget, attemptsMax: 1 }), ['shed'])

  assert.equal(budget.retriesLeft(0), 1)
})

test('last-possible-effect-is-reported: an empty budget settles the call without waiting and reports the failed attempt', () => {
  const budget = new RetryBudget({ retriesMax: 0 }, 0)

  const { sent, end } = play(createPolicy({ budget }), ['ambiguous', 'ok'])

  assert.equal(sent, 1)
  assert.deepEqual(end, {
    step: 'settle',
    attempt: 1,
    reason: 'budget-exhausted',
    mayHaveEffect: true,
    suppressesRetries: true,
  })
})

test('last-possible-effect-is-reported: the reported failure is one that may have had an effect, and local failures rank last', () => {
  assert.equal(
    expectSettled(play(createPolicy(), ['ambiguous', 'rejected', 'not-sent']).end).attempt,
    1,
  )
  assert.equal(expectSettled(play(createPolicy(), ['rejected', 'local']).end).attempt, 1)
  assert.equal(expectSettled(play(createPolicy(), ['local']).end).attempt, 1)
})

test('attempts-respect-delay-and-deadline: Retry-After is honored with jitter, and the call fails if it extends past the deadline', () => {
  const attempts = new AttemptScheduler(createPolicy(), 5_000)
  attempts.begin(0)
  const outcome = { attempt: 1, class: 'rejected', retryAfterMs: 2_000 } as const
  assert.deepEqual(
    attempts.onAttemptEnd(outcome, 100, () => 0),
    { step: 'wait', delayMs: 2_000 },
  )
  attempts.onWaitElapsed(2_100)

  const end = attempts.onAttemptEnd({ ...outcome, attempt: 2 }, 3_000, () => 0)

  assert.deepEqual(end, {
    step: 'settle',
    attempt: 2,
    reason: 'too-late',
    mayHaveEffect: false,
    suppressesRetries: true,
  })
})

function afterFirst(outcome: Omit<AttemptOutcome, 'attempt'>): AttemptStep {
  const attempts = new AttemptScheduler(createPolicy(), 60_000)
  attempts.begin(0)
  return attempts.onAttemptEnd({ attempt: 1, ...outcome }, 0, middle)
}

test('a throttled attempt backs off for up to a second, and a rejected one moves to another endpoint immediately', () => {
  assert.deepEqual(afterFirst({ class: 'throttled' }), { step: 'wait', delayMs: 500 })
  assert.deepEqual(afterFirst({ class: 'rejected', retryHint: 'later' }), {
    step: 'wait',
    delayMs: 500,
  })
  assert.deepEqual(afterFirst({ class: 'ambiguous' }), { step: 'wait', delayMs: 50 })
  // Without a delay, all rejected callers would retry the same endpoint at the same time.
  assert.deepEqual(afterFirst({ class: 'not-sent' }), { step: 'wait', delayMs: 50 })
  for (const outcomeClass of ['not-sent', 'rejected'] as const) {
    const step = afterFirst({ class: outcomeClass, retryHint: 'elsewhere', hasOtherEndpoint: true })
    assert.ok(step.step === 'send')
  }
})

function firstTimeoutMs(changes: Partial<AttemptsPolicy>): number {
  const step = new AttemptScheduler(createPolicy(changes), 1_000).begin(0)
  return step.step === 'send' ? step.timeoutMs : 0
}

test('the first attempt reserves time for a second one if a timeout can be retried', () => {
  assert.equal(firstTimeoutMs({}), 600)
  assert.equal(firstTimeoutMs({ attemptsMax: 1 }), 1_000)
  assert.equal(firstTimeoutMs({ isIdempotent: false }), 1_000)
})

test('exhausted-retries-set-the-hint: a do-not-retry hint from a dependency is honored and propagated', () => {
  const { sent, end } = play(createPolicy(), [{ class: 'rejected', retryHint: 'never' }, 'ok'])

  assert.equal(sent, 1)
  assert.equal(expectSettled(end).suppressesRetries, true)
})

function suppressesRetries(policy: AttemptsPolicy, outcomes: readonly OutcomeClass[]): boolean {
  return expectSettled(play(policy, outcomes).end).suppressesRetries
}

test('exhausted-retries-set-the-hint: an edge that cannot retry does not suppress retries by its caller, and neither does a success', () => {
  assert.equal(suppressesRetries(createPolicy({ attemptsMax: 1 }), ['rejected']), false)
  assert.equal(suppressesRetries(createPolicy({ isIdempotent: false }), ['ambiguous']), false)
  assert.equal(suppressesRetries(createPolicy(), ['rejected', 'ok']), false)
  assert.equal(suppressesRetries(createPolicy(), ['rejected', 'rejected', 'rejected']), true)
})

function leafCalls(propagatesHint: boolean): number {
  let calls = 0
  const call = (depth: number): Omit<AttemptOutcome, 'attempt'> => {
    if (depth === 0) {
      calls += 1
      return { class: 'rejected' }
    }
    const largeBudget = new RetryBudget({ retriesMax: 1_000 }, 0)
    const attempts = new AttemptScheduler(createPolicy({ budget: largeBudget }), NEVER)
    let step = attempts.begin(0)
    while (step.step !== 'settle') {
      if (step.step === 'send')
        step = attempts.onAttemptEnd({ attempt: step.attempt, ...call(depth - 1) }, 0, middle)
      if (step.step === 'wait') step = attempts.onWaitElapsed(0)
    }
    const retryHint = propagatesHint && step.suppressesRetries ? 'never' : 'elsewhere'
    return { class: 'rejected', retryHint }
  }
  call(3)
  return calls
}

test('exhausted-retries-set-the-hint: with three hops of three attempts, a failing leaf is called 3 times instead of 27', () => {
  assert.equal(leafCalls(true), 3)
  assert.equal(leafCalls(false), 27)
})

test('settled-call-sends-nothing: canceling during a wait prevents further attempts', () => {
  const attempts = new AttemptScheduler(createPolicy(), 1_000)
  attempts.begin(0)
  assert.equal(attempts.onAttemptEnd({ attempt: 1, class: 'ambiguous' }, 0, middle).step, 'wait')

  attempts.cancel()

  assert.deepEqual(attempts.onWaitElapsed(25), { step: 'nothing' })
  assert.deepEqual(attempts.onHedgeTimer(26), { step: 'nothing' })
})

function createHedgedCall(burst = 5): {
  readonly policy: AttemptsPolicy
  readonly attempts: AttemptScheduler
} {
  const policy = createPolicy({ hedge: new Hedge({ delayMs: 50, burst }) })
  return { policy, attempts: new AttemptScheduler(policy, 1_000) }
}

test('a hedge goes to another endpoint after its delay and is charged to both budgets', () => {
  const { policy, attempts } = createHedgedCall()
  const first = attempts.begin(0)
  assert.ok(first.step === 'send' && first.hedgeAfterMs === 50)

  const second = attempts.onHedgeTimer(50)

  assert.ok(second.step === 'send' && second.attempt === 2)
  assert.equal(policy.budget.retriesLeft(0), 9)
  assert.deepEqual(attempts.onHedgeTimer(60), { step: 'nothing' })
})

test('a hedge that one budget cannot afford is not charged to the other', () => {
  const exhausted = createHedgedCall(0)
  exhausted.attempts.begin(0)
  assert.equal(exhausted.attempts.onHedgeTimer(50).step, 'nothing')
  assert.equal(exhausted.policy.budget.retriesLeft(0), 10)

  const hedge = new Hedge({ delayMs: 50, burst: 1 })
  const budget = new RetryBudget({ retriesMax: 0 }, 0)
  const attempts = new AttemptScheduler(createPolicy({ hedge, budget }), 1_000)
  attempts.begin(0)
  assert.equal(attempts.onHedgeTimer(50).step, 'nothing')
  assert.equal(hedge.isAffordable(), true)
})

test('settled-call-sends-nothing: the faster of two attempts wins, and the slower one is ignored', () => {
  const { attempts } = createHedgedCall()
  attempts.begin(0)
  attempts.onHedgeTimer(50)

  const end = expectSettled(attempts.onAttemptEnd({ attempt: 2, class: 'ok' }, 60, middle))

  assert.equal(end.attempt, 2)
  assert.deepEqual(attempts.onAttemptEnd({ attempt: 1, class: 'ambiguous' }, 70, middle), {
    step: 'nothing',
  })
})

test('a failure does not start a retry until the hedge in flight has also ended', () => {
  const { attempts } = createHedgedCall()
  attempts.begin(0)
  attempts.onHedgeTimer(50)

  const early = { attempt: 1, class: 'rejected', retryAfterMs: 500 } as const
  assert.equal(attempts.onAttemptEnd(early, 60, () => 0).step, 'nothing')
  const next = attempts.onAttemptEnd({ attempt: 2, class: 'not-sent' }, 70, () => 0)

  // The first attempt's Retry-After still applies when the second attempt ends.
  assert.deepEqual(next, { step: 'wait', delayMs: 490 })
})

test('no hedge is sent for a call that has failed, is backing off or has been retried', () => {
  const { attempts } = createHedgedCall()
  attempts.begin(0)
  attempts.onAttemptEnd({ attempt: 1, class: 'ambiguous' }, 10, middle)
  assert.equal(attempts.onHedgeTimer(50).step, 'nothing')
  assert.equal(attempts.onWaitElapsed(35).step, 'send')

  assert.equal(attempts.onHedgeTimer(50).step, 'nothing')
})

const attemptResult = fc.record({
  class: fc.constantFrom<OutcomeClass>(
    ...([
      'ok',
      'not-sent',
      'rejected',
      'throttled',
      'ambiguous',
      'invalid',
      'failed',
      'local',
    ] as const),
  ),
  retryAfterMs: fc.oneof(fc.constant(0), fc.nat({ max: 2_000 })),
  retryHint: fc.constantFrom('elsewhere', 'later', 'never' as const),
  durationMs: fc.nat({ max: 400 }),
})
const call = fc.record({
  attemptsMax: fc.integer({ min: 1, max: 5 }),
  isIdempotent: fc.boolean(),
  retriesMax: fc.nat({ max: 4 }),
  hedgeAfterMs: fc.option(fc.nat({ max: 300 }), { nil: undefined }),
  results: fc.array(attemptResult, { minLength: 5, maxLength: 5 }),
  cancelMs: fc.oneof(fc.constant(NEVER), fc.nat({ max: 3_000 })),
  seed: fc.nat(),
})

class CountedBudget extends RetryBudget {
  withdrawals = 0
  override tryWithdraw(nowMs: number): boolean {
    const isWithdrawn = super.tryWithdraw(nowMs)
    if (isWithdrawn) this.withdrawals += 1
    return isWithdrawn
  }
}

interface ScheduledStep {
  readonly atMs: number
  readonly run: () => AttemptStep
}

test('no sequence of outcomes, hedges, waits and cancellations exceeds the limits', async () => {
  await fc.assert(
    fc.property(call, (scenario) => {
      const { attemptsMax, isIdempotent, retriesMax, results, cancelMs } = scenario
      const random = seededRandom(scenario.seed)
      const budget = new CountedBudget({ retriesMax, refillIntervalMs: NEVER }, 0)
      const hedge =
        scenario.hedgeAfterMs === undefined
          ? {}
          : { hedge: new Hedge({ delayMs: scenario.hedgeAfterMs }) }
      const attempts = new AttemptScheduler({ attemptsMax, isIdempotent, budget, ...hedge }, 2_000)
      let due: ScheduledStep[] = []
      let [nowMs, sent, free, ambiguous, notBeforeMs, isOver] = [0, 0, 0, 0, 0, false]

      const follow = (step: AttemptStep): void => {
        if (step.step === 'settle') isOver = true
        if (step.step === 'wait')
          due.push({ atMs: nowMs + step.delayMs, run: () => attempts.onWaitElapsed(nowMs) })
        if (step.step !== 'send') return
        assert.ok(!isOver && nowMs < 2_000 && nowMs >= notBeforeMs - 1e-6)
        assert.ok(ambiguous === 0 || (isIdempotent && ambiguous < 2))
        sent += 1
        assert.equal(step.attempt, sent)
        assert.ok(step.timeoutMs > 0 && nowMs + step.timeoutMs <= 2_000 + 1e-6)
        const { durationMs, ...outcome } =
          results[sent - 1] ?? assert.fail('more than five attempts')
        const end = (): AttemptStep => {
          if (!isOver) {
            if (OUTCOME_TRAITS[outcome.class].processed === 'unknown') ambiguous += 1
            if (outcome.class === 'not-sent') free = 1
            notBeforeMs = Math.max(notBeforeMs, nowMs + outcome.retryAfterMs)
          }
          return attempts.onAttemptEnd({ attempt: step.attempt, ...outcome }, nowMs, random)
        }
        due.push({ atMs: nowMs + Math.min(durationMs, step.timeoutMs), run: end })
        if (step.hedgeAfterMs !== undefined)
          due.push({ atMs: nowMs + step.hedgeAfterMs, run: () => attempts.onHedgeTimer(nowMs) })
      }
      follow(attempts.begin(0))
      while (due.length > 0) {
        const next = due.reduce((first, each) => (each.atMs < first.atMs ? each : first))
        due = due.filter((each) => each !== next)
        nowMs = next.atMs
        if (nowMs >= cancelMs && !isOver) {
          attempts.cancel()
          isOver = true
        }
        follow(next.run())
      }
      assert.ok(isOver, 'the call settles')
      assert.ok(sent <= attemptsMax)
      assert.ok(sent - 1 - free <= budget.withdrawals)
    }),
    { numRuns: 500 },
  )
})
