/** Tests the discrete-event simulator that the policy tests use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QueueSimulator } from './queue-simulator.ts'

test('events run in time order, and simultaneous events run in the order they were scheduled', () => {
  const queueing = new QueueSimulator(1)
  const ran: number[] = []
  const delays = Array.from({ length: 500 }, () => Math.floor(queueing.random() * 50))
  for (const [index, delayMs] of delays.entries())
    queueing.after(delayMs, () => ran.push(delayMs * 1_000 + index))

  queueing.runUntil(100)

  assert.equal(ran.length, 500)
  assert.deepEqual(
    ran,
    ran.toSorted((one, other) => one - other),
  )
})
