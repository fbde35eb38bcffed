import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsumerBackoff } from './consumer-backoff.ts'

const unreachable = new Error('unreachable')

function setUp(): { readonly backoff: ConsumerBackoff; readonly advance: (ms: number) => void } {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const random = { float: () => 1, bytes: (length: number) => new Uint8Array(length) }
  const advance = (ms: number): void => {
    nowMs += ms
  }
  return { backoff: new ConsumerBackoff(clock, random), advance }
}

test('concurrent-failures-count-once: concurrent failures increase the backoff only once', () => {
  const { backoff, advance } = setUp()

  for (let n = 0; n < 16; n += 1) backoff.recordFailure(unreachable)
  const first = backoff.remainingMs()
  advance(first)
  const isOver = !backoff.isActive()
  backoff.recordFailure(unreachable)

  assert.deepEqual([first, isOver, backoff.remainingMs()], [200, true, 400])
})

test('success-resets-the-backoff: one successful delivery resets the backoff', () => {
  const { backoff, advance } = setUp()
  for (let n = 0; n < 5; n += 1) {
    backoff.recordFailure(unreachable)
    advance(backoff.remainingMs())
  }

  backoff.reset()
  const isOver = !backoff.isActive()
  backoff.recordFailure(unreachable)

  assert.deepEqual([isOver, backoff.remainingMs()], [true, 200])
})
