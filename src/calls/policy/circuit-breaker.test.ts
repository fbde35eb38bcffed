import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { CircuitBreaker, type BreakerPermit, type BreakerVerdict } from './circuit-breaker.ts'

const middle = (): number => 0.5

function acquire(breaker: CircuitBreaker, nowMs: number): BreakerPermit {
  const permit = breaker.tryAcquire(nowMs, middle)
  assert.ok(permit !== undefined, `the circuit is ${breaker.state(nowMs)}`)
  return permit
}

function recordCalls(
  breaker: CircuitBreaker,
  count: number,
  verdict: BreakerVerdict,
  nowMs: number,
): void {
  for (let call = 0; call < count; call += 1)
    breaker.record(acquire(breaker, nowMs), verdict, nowMs, middle)
}

function openBreaker(): CircuitBreaker {
  const breaker = new CircuitBreaker({ openMs: 1_000 })
  recordCalls(breaker, 20, 'failure', 0)
  return breaker
}

test('results-count-in-their-generation: a result from an earlier generation is ignored in every state', () => {
  const breaker = new CircuitBreaker({ openMs: 1_000 })
  const early = Array.from({ length: 30 }, () => acquire(breaker, 0))
  recordCalls(breaker, 20, 'failure', 0)

  const [first, second, third] = early
  assert.ok(first && second && third)
  breaker.record(first, 'success', 100, middle)
  assert.equal(breaker.state(100), 'open')

  const probe = acquire(breaker, 1_000)
  breaker.record(second, 'failure', 1_001, middle)
  breaker.record(third, 'success', 1_001, middle)
  assert.equal(breaker.state(1_001), 'half-open')
  assert.equal(breaker.tryAcquire(1_001, middle), undefined)

  breaker.record(probe, 'success', 1_002, middle)
  recordCalls(breaker, 5, 'success', 1_003)
  for (const permit of early.slice(3)) breaker.record(permit, 'failure', 1_004, middle)
  assert.equal(breaker.state(1_004), 'closed')
})

test('opening-needs-enough-failures: the circuit opens at the twentieth call if half have failed, and not earlier', () => {
  const breaker = new CircuitBreaker()
  recordCalls(breaker, 10, 'success', 0)
  recordCalls(breaker, 9, 'failure', 0)
  assert.equal(breaker.state(0), 'closed')

  recordCalls(breaker, 1, 'failure', 0)

  assert.equal(breaker.state(0), 'open')
})

function stateAfter(slow: number, failed: number): string {
  const breaker = new CircuitBreaker()
  recordCalls(breaker, 20 - slow - failed, 'success', 0)
  recordCalls(breaker, slow, 'slow', 0)
  recordCalls(breaker, failed, 'failure', 0)
  return breaker.state(0)
}

test('opening-needs-enough-failures: the circuit opens when slow responses and failures together reach 80%', () => {
  assert.equal(stateAfter(15, 0), 'closed')
  assert.equal(stateAfter(16, 0), 'open')
  assert.equal(stateAfter(8, 8), 'open')
  assert.equal(stateAfter(7, 8), 'closed')
})

test('opening-needs-enough-failures: failures from an hour ago do not count, even without traffic in between', () => {
  const breaker = new CircuitBreaker()
  recordCalls(breaker, 19, 'failure', 0)

  recordCalls(breaker, 1, 'failure', 3_600_000)

  assert.equal(breaker.state(3_600_000), 'closed')
})

test('ignored-results-change-nothing: ignored results neither open the circuit nor dilute the failure rate', () => {
  const breaker = new CircuitBreaker()
  recordCalls(breaker, 1_000, 'ignored', 0)
  recordCalls(breaker, 19, 'failure', 0)
  assert.equal(breaker.state(0), 'closed')

  recordCalls(breaker, 1, 'failure', 0)

  assert.equal(breaker.state(0), 'open')
})

test('ignored-results-change-nothing: an ignored half-open call frees its permit for the next call', () => {
  const breaker = openBreaker()
  recordCalls(breaker, 3, 'ignored', 1_000)

  assert.equal(breaker.state(1_000), 'half-open')
  recordCalls(breaker, 6, 'success', 1_000)
  assert.equal(breaker.state(1_000), 'closed')
})

test('half-open-admits-fixed-trials: a half-open circuit admits one call, then five, and then closes', () => {
  const breaker = openBreaker()
  const admit = (nowMs: number): BreakerPermit[] =>
    Array.from({ length: 1_000 }, () => breaker.tryAcquire(nowMs, middle)).filter(
      (permit) => permit !== undefined,
    )
  const first = admit(1_000)
  assert.equal(first.length, 1)
  for (const permit of first) breaker.record(permit, 'success', 1_001, middle)

  const five = admit(1_001)

  assert.equal(five.length, 5)
  for (const permit of five) breaker.record(permit, 'success', 1_002, middle)
  assert.equal(admit(1_002).length, 1_000)
})

test('half-open-admits-fixed-trials: a failed probe doubles the open period, and three of five calls must fail in the second round', () => {
  const breaker = openBreaker()
  assert.equal(breaker.retryAfterMs(0), 1_000)
  recordCalls(breaker, 1, 'failure', 1_000)
  assert.equal(breaker.retryAfterMs(1_000), 2_000)

  recordCalls(breaker, 1, 'success', 3_000)
  recordCalls(breaker, 2, 'failure', 3_000)
  assert.equal(breaker.state(3_000), 'half-open')
  recordCalls(breaker, 1, 'failure', 3_000)

  assert.equal(breaker.retryAfterMs(3_000), 4_000)
})

test('open-period-backs-off: closing the circuit resets the open period', () => {
  const breaker = openBreaker()
  recordCalls(breaker, 1, 'failure', 1_000)
  recordCalls(breaker, 6, 'success', 3_000)

  recordCalls(breaker, 20, 'failure', 3_000)

  assert.equal(breaker.retryAfterMs(3_000), 1_000)
})

test('open-period-backs-off: the open period starts at 500 ms and doubles up to 30 s, with 20% jitter', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })),
      (rolls) => {
        const breaker = new CircuitBreaker()
        let nowMs = 0
        for (let call = 0; call < 19; call += 1)
          breaker.record(acquire(breaker, 0), 'failure', 0, middle)
        for (const [opening, roll] of rolls.entries()) {
          breaker.record(acquire(breaker, nowMs), 'failure', nowMs, () => roll)
          const openMs = breaker.retryAfterMs(nowMs)
          const limitMs = Math.min(30_000, 500 * 2 ** opening)
          assert.ok(openMs >= 0.8 * limitMs - 1e-3 && openMs <= 1.2 * limitMs + 1e-3)
          assert.equal(breaker.tryAcquire(nowMs + openMs - 1, middle), undefined)
          nowMs += openMs + 1
        }
      },
    ),
  )
})

test('unreturned-permit-is-a-failure: permits that are never returned block a half-open circuit for at most ten seconds', () => {
  const breaker = openBreaker()
  const lost = acquire(breaker, 1_000)
  assert.equal(breaker.tryAcquire(10_999, middle), undefined)
  assert.equal(breaker.state(10_999), 'half-open')

  assert.equal(breaker.tryAcquire(11_000, middle), undefined)

  assert.equal(breaker.retryAfterMs(11_000), 2_000)
  breaker.record(lost, 'success', 11_001, middle)
  assert.equal(breaker.state(11_001), 'open')
})

test('unreturned-permit-is-a-failure: the circuit closes if one of five permits is lost and the other calls succeed', () => {
  const breaker = openBreaker()
  recordCalls(breaker, 1, 'success', 1_000)
  acquire(breaker, 1_000)
  recordCalls(breaker, 4, 'success', 1_000)
  assert.equal(breaker.tryAcquire(1_000, middle), undefined)

  acquire(breaker, 11_000)

  assert.equal(breaker.state(11_000), 'closed')
})

const step = fc.record({
  waitMs: fc.oneof(fc.constant(0), fc.nat({ max: 2_000 }), fc.constant(40_000)),
  action: fc.constantFrom('call', 'call', 'success', 'slow', 'failure', 'ignored', 'lose'),
  which: fc.nat(),
})

test('a half-open circuit admits at most five calls, and no sequence blocks calls forever', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const breaker = new CircuitBreaker()
      let nowMs = 0
      let pending: BreakerPermit[] = []
      for (const { waitMs, action, which } of steps) {
        nowMs += waitMs
        if (action === 'call') {
          const permit = breaker.tryAcquire(nowMs, middle)
          if (permit !== undefined) pending.push(permit)
          if (breaker.state(nowMs) === 'half-open')
            assert.ok(pending.filter((each) => each === permit).length <= 5)
          continue
        }
        const permit = pending[which % Math.max(1, pending.length)]
        if (permit === undefined) continue
        pending = pending.toSpliced(pending.indexOf(permit), 1)
        if (action !== 'lose') breaker.record(permit, action, nowMs, middle)
      }
      // 40 s exceeds the longest open period, and 10 s more exceeds the half-open timeout.
      breaker.tryAcquire(nowMs + 40_000, middle)
      breaker.tryAcquire(nowMs + 50_001, middle)
      assert.ok(breaker.tryAcquire(nowMs + 90_002, middle) !== undefined)
    }),
  )
})

test('slow trial calls reopen the circuit only at the rate that would open a closed one', () => {
  const states = [3, 4].map((slow) => {
    const breaker = openBreaker()
    recordCalls(breaker, 6 - slow, 'success', 1_000)
    recordCalls(breaker, slow, 'slow', 1_000)
    return breaker.state(1_000)
  })

  assert.deepEqual(states, ['closed', 'open'])
})
