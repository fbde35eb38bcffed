/**
 * Tests for how many slots of an hourly schedule one `advance` stops.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DurableTimer } from '../recovery/durable-timers.ts'
import { SlotBudget } from './slot-budget.ts'

const HOUR_MS = 3_600_000

function countOnTime(hours: number, mayDrop: boolean): number {
  const budget = new SlotBudget(hours * HOUR_MS * 1_000)
  const schedule = { name: 'bill', cron: 'every: 1h', timeZone: 'UTC', mayDrop }
  const timers = Array.from({ length: hours }, (_, index) => {
    const slotMs = (index + 1) * HOUR_MS
    // The budget reads no other field.
    return { name: 'a', isRecurring: true, slotMs, atUs: slotMs * 1_000, schedule } as DurableTimer
  })
  return timers.filter((timer) => budget.isOnTime(timer)).length
}

test('every slot within the limit runs on time', () => {
  assert.deepEqual([countOnTime(1_500, false), countOnTime(1_500, true)], [1_500, 1_500])
})

test('above the limit, it refuses unless the schedule may drop slots', () => {
  assert.throws(() => countOnTime(1_501, false), /'bill' is due more than 1500 times/)
  assert.equal(countOnTime(1_501, true), 100)
})
