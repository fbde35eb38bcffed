import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventCounter } from './counter.ts'

test('events that were consumed before the wait began are counted', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const counter = new EventCounter()
  counter.increment()

  const waiting = counter.waitFor(1)
  mock.timers.runAll()

  await assert.doesNotReject(waiting)
})

test('a lost event fails the benchmark', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const counter = new EventCounter()

  const waiting = counter.waitFor(3)
  counter.increment()
  mock.timers.runAll()

  await assert.rejects(waiting, /2 events are missing/)
})
