import assert from 'node:assert/strict'
import { test } from 'node:test'
import { flowOf } from '../../execution/outbox/index.ts'
import { FlowBreaker, MESSAGES_MIN } from './flow-breaker.ts'
import { HoldfastError } from '../../base/errors/index.ts'

const PLACED = 'orders.placed'
const NOTED = 'orders.noted'
const FAILURE = new Error('no')

const message = (n: number, account: string, event = PLACED) => ({
  id: `${account}-${n}`,
  headers: { event, account },
  hasFailed: false,
  ageMs: 0,
})

/** A message that was deferred a minute ago. */
const retry = (n: number, account: string) => ({
  ...message(n, account),
  hasFailed: true,
  ageMs: 60_000,
})

function setUp() {
  let nowMs = 0
  const breaker = new FlowBreaker({ monotonicMs: () => nowMs, wallMs: () => nowMs })
  return {
    breaker,
    advance: (ms: number): void => void (nowMs += ms),
    fail: (account: string, count = MESSAGES_MIN): void => {
      for (let n = 0; n < count; n += 1) breaker.recordFailure(message(n, account), FAILURE)
    },
    isDeferred: (account: string, event = PLACED): boolean =>
      breaker.findDeferralReason(flowOf({ event, account })) !== undefined,
  }
}

test('G1: five different failing messages defer their flow, but repeated failures of fewer do not', () => {
  const { fail, isDeferred } = setUp()

  for (let n = 0; n < 100; n += 1) fail('acme', MESSAGES_MIN - 1)
  fail('evil')

  assert.deepEqual(
    [isDeferred('evil'), isDeferred('acme'), isDeferred('evil', NOTED)],
    [true, false, false],
  )
})

test('G1: only a delivery of its own ends the deferral of a flow, and failed retries do not renew it', () => {
  const { breaker, fail, isDeferred } = setUp()
  fail('evil')

  breaker.recordSuccess(message(0, 'acme'))
  const afterAnother = isDeferred('evil')
  breaker.recordSuccess(message(9, 'evil'))
  for (let n = 0; n < 100; n += 1) breaker.recordFailure(retry(n, 'evil'), FAILURE)

  assert.deepEqual([afterAnother, isDeferred('evil')], [true, false])
})

test('G2: a type is suspect as soon as five messages fail, even if it has just been working', () => {
  const { breaker, fail } = setUp()
  breaker.recordSuccess(message(0, 'acme'))

  fail('acme')
  breaker.recordSuccess(message(0, 'acme', NOTED))

  assert.deepEqual([breaker.isSuspect(PLACED), breaker.isSuspect(NOTED)], [true, false])
})

test('G2: a delivery clears the type for good, unless further messages begin to fail', () => {
  const { breaker, advance, fail } = setUp()
  fail('evil')
  breaker.recordSuccess(message(0, 'acme'))

  advance(20_000)
  for (let n = 0; n < 100; n += 1) breaker.recordFailure(retry(n, 'evil'), FAILURE)
  const afterRetries = breaker.isSuspect(PLACED)
  fail('acme')

  assert.deepEqual([afterRetries, breaker.isSuspect(PLACED)], [false, true])
})

test('G2: a tenant that keeps sending failing events cannot make a working type suspect', () => {
  const { breaker, advance, fail } = setUp()
  fail('evil')

  for (let n = 0; n < 10; n += 1) {
    breaker.recordSuccess(message(n, 'acme'))
    fail('evil')
    advance(5_000)
    assert.equal(breaker.isSuspect(PLACED), false)
  }
})

test('G3: a flow without failures is deferred only when five flows fail and none succeeds', () => {
  const { breaker, fail, isDeferred } = setUp()
  for (const account of ['a', 'b', 'c', 'd']) fail(account)
  const afterFour = isDeferred('acme')

  fail('e', 1)
  const afterFive = isDeferred('acme')
  breaker.recordSuccess(message(0, 'f'))

  assert.deepEqual([afterFour, afterFive, isDeferred('acme')], [false, true, false])
})

test('G4: failed retries pause their flow, or their whole type while it is suspect', () => {
  const { breaker, fail } = setUp()
  const pauses = (): number[] =>
    ['evil', 'acme'].map((account) => breaker.pauseMsOf(flowOf({ event: PLACED, account })))
  fail('evil')

  for (let n = 0; n < 3; n += 1) breaker.recordFailure(retry(n, 'evil'), FAILURE)
  const whileSuspect = pauses()
  breaker.recordSuccess(message(0, 'acme'))

  assert.deepEqual(
    [whileSuspect, pauses()],
    [
      [999, 999],
      [30, 0],
    ],
  )
})

test('G5: the tenant with most of a slow request is deferred for ten times as long', () => {
  const { breaker, advance, isDeferred } = setUp()

  breaker.recordWaste([message(0, 'acme')], 1_000)
  breaker.recordWaste([message(1, 'acme'), message(0, 'evil'), message(1, 'evil')], 5_000)
  advance(39_000)
  const before = [isDeferred('evil'), isDeferred('acme')]
  advance(1_000)

  assert.deepEqual([before, isDeferred('evil')], [[true, false], false])
})

test('tenants that an operator has paused do not defer the others', () => {
  const { breaker } = setUp()
  const paused = new HoldfastError('HF_OVERRIDE_ACTIVE', { detail: 'paused' })
  for (let index = 0; index < 2 * MESSAGES_MIN; index += 1) {
    const headers = { event: 'orders.placed', account: `paused-${index}` }
    breaker.recordFailure({ id: `${index}`, hasFailed: false, ageMs: 0, headers }, paused)
  }
  assert.equal(
    breaker.findDeferralReason(flowOf({ event: 'orders.placed', account: 'other' })),
    undefined,
  )
})

test('G6: paused tenants slow each other, but not the retries or the dead letters of another tenant', () => {
  const { breaker, fail } = setUp()
  const paused = new HoldfastError('HF_OVERRIDE_ACTIVE', { detail: 'paused', retryAfterMs: 1_000 })
  const pauseOf = (account: string) => breaker.pauseMsOf(flowOf({ event: PLACED, account }))

  for (let n = 0; n < 10; n += 1) breaker.recordFailure(message(0, `paused-${n}`), paused)
  breaker.recordFailure(retry(0, 'paused-0'), paused)
  fail('acme', 1)

  assert.deepEqual(
    [pauseOf('paused-1'), pauseOf('acme'), breaker.isSuspect(PLACED)],
    [1_000, 0, false],
  )
})
