import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DelayWindow } from './delay-window.ts'

test('largest-median-delay-counts: many short delays at one source do not hide a few long delays at another', () => {
  const delays = new DelayWindow()
  assert.equal(delays.medianMs(), 0)

  for (let work = 0; work < 1_000; work += 1) delays.record('loop', 0)
  for (const waitMs of [100, 9, 80]) delays.record('database', waitMs)

  assert.equal(delays.medianMs(), 80)
})

test('largest-median-delay-counts: only the last 64 delays of the current window count', () => {
  const delays = new DelayWindow()
  for (let work = 0; work < 64; work += 1) delays.record('queue', 500)
  for (let work = 0; work < 40; work += 1) delays.record('queue', 5)
  assert.equal(delays.medianMs(), 5)

  delays.clear()

  assert.equal(delays.medianMs(), 0)
})
