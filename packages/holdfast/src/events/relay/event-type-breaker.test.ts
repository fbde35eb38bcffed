import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFERRED_MAX, EventTypeBreaker, MESSAGES_MIN } from './event-type-breaker.ts'

const PLACED = 'orders.placed'
const NOTED = 'orders.noted'

const message = (n: number, event = PLACED) => ({ id: `id-${n}`, event })

/** Creates a breaker for an edge with two event types, using a frozen clock. */
function createBreaker(): EventTypeBreaker {
  const clock = { monotonicMs: () => 0, wallMs: () => 0 }
  const random = { float: () => 1, bytes: (length: number) => new Uint8Array(length) }
  return new EventTypeBreaker({ clock, random }, [PLACED, NOTED])
}

/** Records a failure for each of `count` different messages of one type. */
function fail(breaker: EventTypeBreaker, event: string, count = MESSAGES_MIN): void {
  for (let n = 0; n < count; n += 1) breaker.recordFailure(message(n, event), new Error('no'))
}

test('G1: five different failing messages open the breaker, but repeated failures of fewer do not', () => {
  const poisoned = createBreaker()
  const breaker = createBreaker()

  for (let n = 0; n < 100; n += 1) fail(poisoned, PLACED, MESSAGES_MIN - 1)
  fail(breaker, PLACED)

  assert.deepEqual([poisoned.isOpen(PLACED), poisoned.pausedTypes], [false, []])
  assert.deepEqual([breaker.isOpen(PLACED), breaker.pausedTypes], [true, [PLACED]])
})

test('G2: one delivery closes the breaker for its own event type only', () => {
  const breaker = createBreaker()
  fail(breaker, PLACED)

  breaker.recordSuccess(NOTED)
  const afterAnother = [breaker.isOpen(PLACED), breaker.isPaused(PLACED)]
  breaker.recordSuccess(PLACED)

  assert.deepEqual(afterAnother, [true, true])
  assert.deepEqual([breaker.isOpen(PLACED), breaker.isPaused(PLACED)], [false, false])
})

test('G4: the edge is paused only when all of its event types are paused', () => {
  const breaker = createBreaker()

  fail(breaker, PLACED)
  const afterOne = breaker.isEdgePaused
  fail(breaker, NOTED)

  assert.deepEqual([afterOne, breaker.isEdgePaused], [false, true])
})

test('G4: deferring 100,000 messages pauses the edge until a message is delivered', () => {
  const breaker = createBreaker()
  fail(breaker, PLACED)

  breaker.recordDeferred(DEFERRED_MAX)
  const before = breaker.isEdgePaused
  breaker.recordSuccess(NOTED)

  assert.deepEqual([before, breaker.isEdgePaused], [true, false])
})
