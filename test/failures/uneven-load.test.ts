/**
 * O4: one instance is hot while the others idle.
 *
 * An instance that is slow or fails quickly should receive less traffic. The tests compare the
 * edge's load balancer with round robin on modeled servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  peakEwma,
  roundRobin,
  percentToFailingServer,
  percentWithinOneSecond,
} from '../dev/papers/endpoints.ts'

test('round robin keeps sending requests to an instance that hangs', () => {
  assert.ok(percentWithinOneSecond(roundRobin()) < 96)
})

test('power-of-two-choices avoids an instance that hangs, so 99.6% of calls end within a second', () => {
  assert.ok(percentWithinOneSecond(peakEwma) > 99.6)
})

test('without a failure penalty, an instance that fails in 0.5 ms attracts traffic', () => {
  assert.ok(percentToFailingServer(0, peakEwma) > 12)
})

test('with a failure penalty, a failing instance receives almost no traffic', () => {
  assert.ok(percentToFailingServer(5_000, peakEwma) < 0.1)
})
