import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StallDetector } from './stall-detector.ts'

test('Q2: an idle partition is checked once a minute', () => {
  const detector = new StallDetector(0)

  assert.equal(detector.isCheckDue(59_999), false)
  assert.equal(detector.isCheckDue(60_000), true)
  detector.check({ pending: 0, deliveries: 7 }, 60_000)
  assert.equal(detector.isCheckDue(119_999), false)
  detector.recordDelivery(119_999)
  assert.equal(detector.isCheckDue(120_000), false)
})

test('a consumer is stalled if messages are pending at two checks with no delivery in between', () => {
  const detector = new StallDetector(0)

  assert.equal(detector.check({ pending: 3, deliveries: 7 }, 60_000), false)
  assert.equal(detector.check({ pending: 3, deliveries: 7 }, 120_000), true)
  assert.equal(
    detector.check({ pending: 3, deliveries: 1 }, 180_000),
    false,
    'the consumer was recreated',
  )
})

test('Q1: a consumer that is idle or delivers to another process is not stalled', () => {
  const detector = new StallDetector(0)
  const samples = [
    { pending: 3, deliveries: 7 },
    { pending: 3, deliveries: 8 },
    { pending: 0, deliveries: 8 },
    { pending: 0, deliveries: 8 },
    { pending: 1, deliveries: 8 },
  ]

  for (const [index, sample] of samples.entries())
    assert.equal(detector.check(sample, 60_000 * index), false)
  detector.recordDelivery(300_000)
  assert.equal(detector.check({ pending: 1, deliveries: 8 }, 360_000), false)
})
