/**
 * Tests that a request's queueing delay can be predicted from its position alone, using a model
 * with any number of workers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { QueueDelayEstimator } from './queue-delay.ts'

/** Simulates `workers` that each take `serviceMs` per request. All `requests` arrive at time 0. */
function simulateQueue(
  workers: number,
  serviceMs: number,
  requests: number,
  hasLeft: (request: number) => boolean = () => false,
): { readonly queue: QueueDelayEstimator; readonly nowMs: number } {
  const queue = new QueueDelayEstimator()
  const waiting = Array.from({ length: requests }, (_, request) => request)
  const dequeued = waiting.filter((request) => !hasLeft(request))
  let nowMs = 0
  for (const [index] of dequeued.entries()) {
    nowMs = Math.floor(index / workers) * serviceMs
    queue.record({ waitedMs: nowMs, nowMs })
  }
  return { queue, nowMs }
}

test('the estimate is close to the actual wait for any number of workers', async () => {
  const workers = fc.integer({ min: 1, max: 16 })
  const serviceMs = fc.integer({ min: 5, max: 100 })
  await fc.assert(
    fc.property(
      workers,
      serviceMs,
      fc.integer({ min: 2, max: 6 }),
      (concurrency, eachMs, rounds) => {
        const { queue, nowMs } = simulateQueue(concurrency, eachMs, 8 * concurrency)

        const estimatedMs = queue.expectedMs(rounds * concurrency, nowMs)

        const realMs = rounds * eachMs
        assert.ok(
          estimatedMs >= 0.7 * realMs && estimatedMs <= 1.6 * realMs,
          `${estimatedMs} for ${realMs} ms`,
        )
      },
    ),
    { seed: 3 },
  )
})

test('samples-measure-dequeue-gaps: the estimate is 0 without queueing, and again ten seconds after the last queueing', () => {
  const queue = new QueueDelayEstimator()
  const before = queue.expectedMs(50, 0)

  queue.record({ waitedMs: 0, nowMs: 0 })
  queue.record({ waitedMs: 1, nowMs: 4_000 })
  const unqueued = queue.expectedMs(50, 4_000)
  for (const waitedMs of [10, 20, 30]) queue.record({ waitedMs, nowMs: 4_000 + waitedMs })

  assert.equal(before, 0)
  assert.equal(unqueued, 0)
  assert.equal(queue.expectedMs(10, 14_029), 100)
  assert.equal(queue.expectedMs(10, 14_031), 0)
})

test('samples-measure-dequeue-gaps: idle time does not count toward the dequeue interval', () => {
  const queue = new QueueDelayEstimator()
  queue.record({ waitedMs: 0, nowMs: 0 })

  for (const waitedMs of [8, 16, 24]) queue.record({ waitedMs, nowMs: 5_000 + waitedMs })

  assert.equal(queue.expectedMs(1, 5_024), 8)
})

test('estimate-needs-a-standing-queue: one long wait is not a queue, and a queue is forgotten after as many requests do not wait', () => {
  const one = new QueueDelayEstimator()
  one.record({ waitedMs: 0, nowMs: 0 })
  one.record({ waitedMs: 650, nowMs: 650 })
  const { queue, nowMs } = simulateQueue(1, 10, 11)
  const behindTen = queue.expectedMs(10, nowMs)

  for (let call = 0; call < 10; call += 1) queue.record({ waitedMs: 0, nowMs: nowMs + call })

  assert.equal(one.expectedMs(9, 660), 0)
  assert.equal(behindTen, 100)
  assert.equal(queue.expectedMs(10, nowMs + 10), 0)
})

test('estimate-follows-queue-position: twice as many requests ahead doubles the estimate', () => {
  const { queue, nowMs } = simulateQueue(2, 10, 20)

  assert.equal(queue.expectedMs(20, nowMs), 2 * queue.expectedMs(10, nowMs))
})

test('only-dequeued-requests-count: requests that abandon the queue do not affect the estimate', () => {
  const { queue, nowMs } = simulateQueue(2, 10, 200, (request) => request % 2 === 0)

  const estimatedMs = queue.expectedMs(20, nowMs)

  assert.ok(Math.abs(estimatedMs - 100) < 5, `${estimatedMs} ms`)
})

test('the estimate follows a change in the dequeue rate within 64 samples', () => {
  const queue = new QueueDelayEstimator()
  for (let call = 0; call < 100; call += 1) queue.record({ waitedMs: 50, nowMs: 10 * call })

  for (let call = 1; call <= 64; call += 1) queue.record({ waitedMs: 50, nowMs: 990 + 30 * call })

  const estimatedMs = queue.expectedMs(10, 2_910)
  assert.ok(estimatedMs > 250 && estimatedMs <= 300, `${estimatedMs} ms`)
})
