/**
 * Goal: the wait of a newcomer is foretold by his place alone. Method: an office with any number of
 * counters, worked off in the test's own time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { QueueTime } from './queue-delay.ts'

/** An office with `counters`, each of which needs `serviceMs`; `people` came at once, at 0. */
function office(
  counters: number,
  serviceMs: number,
  people: number,
  hasLeft: (person: number) => boolean = () => false,
): { readonly queue: QueueTime; readonly nowMs: number } {
  const queue = new QueueTime()
  const waiting = Array.from({ length: people }, (_, person) => person)
  const called = waiting.filter((person) => !hasLeft(person))
  let nowMs = 0
  for (const [index] of called.entries()) {
    nowMs = Math.floor(index / counters) * serviceMs
    queue.learn({ waitedMs: nowMs, nowMs })
  }
  return { queue, nowMs }
}

test('whoever comes is told nearly the wait that he will have, whatever number of counters there is', () => {
  const counters = fc.integer({ min: 1, max: 16 })
  const serviceMs = fc.integer({ min: 5, max: 100 })
  fc.assert(
    fc.property(counters, serviceMs, fc.integer({ min: 2, max: 6 }), (atOnce, eachMs, rounds) => {
      const { queue, nowMs } = office(atOnce, eachMs, 8 * atOnce)

      const toldMs = queue.expectedMs(rounds * atOnce, nowMs)

      const realMs = rounds * eachMs
      assert.ok(toldMs >= 0.7 * realMs && toldMs <= 1.6 * realMs, `${toldMs} for ${realMs} ms`)
    }),
    { seed: 3 },
  )
})

test('Q1: without a queue nobody is told to wait, and ten seconds after one neither', () => {
  const queue = new QueueTime()
  const before = queue.expectedMs(50, 0)

  queue.learn({ waitedMs: 0, nowMs: 0 })
  queue.learn({ waitedMs: 1, nowMs: 4_000 })
  const unqueued = queue.expectedMs(50, 4_000)
  for (const waitedMs of [10, 20, 30]) queue.learn({ waitedMs, nowMs: 4_000 + waitedMs })

  assert.equal(before, 0)
  assert.equal(unqueued, 0)
  assert.equal(queue.expectedMs(10, 14_029), 100)
  assert.equal(queue.expectedMs(10, 14_031), 0)
})

test('Q1: the pause in which nobody came is no part of the pace', () => {
  const queue = new QueueTime()
  queue.learn({ waitedMs: 0, nowMs: 0 })

  for (const waitedMs of [8, 16, 24]) queue.learn({ waitedMs, nowMs: 5_000 + waitedMs })

  assert.equal(queue.expectedMs(1, 5_024), 8)
})

test('Q5: one who waited long is no queue, and neither are many once as many did not wait', () => {
  const one = new QueueTime()
  one.learn({ waitedMs: 0, nowMs: 0 })
  one.learn({ waitedMs: 650, nowMs: 650 })
  const { queue, nowMs } = office(1, 10, 11)
  const behindTen = queue.expectedMs(10, nowMs)

  for (let call = 0; call < 10; call += 1) queue.learn({ waitedMs: 0, nowMs: nowMs + call })

  assert.equal(one.expectedMs(9, 660), 0)
  assert.equal(behindTen, 100)
  assert.equal(queue.expectedMs(10, nowMs + 10), 0)
})

test('Q2: twice as many ahead are twice the wait', () => {
  const { queue, nowMs } = office(2, 10, 20)

  assert.equal(queue.expectedMs(20, nowMs), 2 * queue.expectedMs(10, nowMs))
})

test('Q3: who leaves uncalled changes nothing for those behind', () => {
  const { queue, nowMs } = office(2, 10, 200, (person) => person % 2 === 0)

  const toldMs = queue.expectedMs(20, nowMs)

  assert.ok(Math.abs(toldMs - 100) < 5, `${toldMs} ms`)
})

test('a pace that changed is known after as many calls as count', () => {
  const queue = new QueueTime()
  for (let call = 0; call < 100; call += 1) queue.learn({ waitedMs: 50, nowMs: 10 * call })

  for (let call = 1; call <= 64; call += 1) queue.learn({ waitedMs: 50, nowMs: 990 + 30 * call })

  const toldMs = queue.expectedMs(10, 2_910)
  assert.ok(toldMs > 250 && toldMs <= 300, `${toldMs} ms`)
})
