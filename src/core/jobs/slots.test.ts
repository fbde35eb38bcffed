/**
 * Tests the rules for missed slots, unfinished jobs and clock jumps. Times are minutes since the Unix epoch.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { schedule, type ScheduleOptions } from '../model/schedules/schedule.ts'
import { slotsOf } from '../model/schedules/timing.ts'
import { decideSlot } from './slots.ts'

const MINUTE = 60_000
const POLICIES = ['latest', 'skip', 'all'] as const

const declare = (options: Partial<ScheduleOptions>) =>
  schedule({ name: 'job', cron: '*/10 * * * *', ...options, run: () => {} })

/** Returns the slots that are enqueued if the scheduler runs only at `minutes`. */
function run(options: Partial<ScheduleOptions>, minutes: readonly number[]): number[] {
  const declared = declare(options)
  const enqueued: number[] = []
  let slotMs = 10 * MINUTE
  for (const nowMs of minutes.map((each) => each * MINUTE)) {
    while (slotMs <= nowMs) {
      const state = { slotMs, nowMs, lastSlotMs: enqueued.at(-1) ?? null, unfinished: null }
      const decision = decideSlot(slotsOf(declared), state, declared)
      if (decision.enqueueMs !== undefined) enqueued.push(decision.enqueueMs)
      slotMs = decision.slotMs
    }
  }
  return enqueued.map((each) => each / MINUTE)
}

test('after an outage, the policy decides which slots run', () => {
  assert.deepEqual(run({ missed: 'latest' }, [10, 55, 60]), [10, 50, 60])
  assert.deepEqual(run({ missed: 'skip' }, [10, 55, 60, 90.5]), [10, 60, 90])
  assert.deepEqual(run({ missed: 'all' }, [10, 55]), [10, 20, 30, 40, 50])
  assert.deepEqual(run({ missed: 'all', maxCatchUp: 2 }, [10, 55]), [10, 40, 50])
  assert.deepEqual(run({}, [10, 55]), [10, 20, 30, 40, 50])
  assert.equal(run({}, [1_000_000]).length, 10)
  assert.equal(run({ missed: 'all' }, [1_000_000]).length, 100)
})

test('no-slot-is-dropped-by-default: the slots beyond maxCatchUp become failed work, also behind a job', () => {
  const declared = declare({ maxCatchUp: 2 })
  const state = { slotMs: 20 * MINUTE, nowMs: 55 * MINUTE, lastSlotMs: 10 * MINUTE }
  const decide = (job?: { isRetrying: boolean; hasCheckpoint: boolean }) => {
    const unfinished = job === undefined ? null : { id: 'a', ageMs: 0, ...job }
    const { gap, enqueueMs } = decideSlot(slotsOf(declared), { ...state, unfinished }, declared)
    assert.deepEqual(gap, { fromMs: 20 * MINUTE, beforeMs: 40 * MINUTE })
    return enqueueMs
  }

  assert.equal(decide(), 40 * MINUTE)
  assert.equal(decide({ isRetrying: true, hasCheckpoint: false }), 40 * MINUTE)
  assert.equal(decide({ isRetrying: true, hasCheckpoint: true }), undefined)
  assert.equal(decide({ isRetrying: false, hasCheckpoint: false }), undefined)
})

test('no slot runs again after the clock jumps back', () => {
  for (const missed of POLICIES)
    assert.deepEqual(run({ missed }, [10, 20, 5, 10, 20, 30]), [10, 20, 30])
})

test('a slot waits for the previous job, but replaces a failing one unless every slot must run', () => {
  const nowMs = 20 * MINUTE
  const decide = (isRetrying: boolean) =>
    POLICIES.map((missed) => {
      const declared = declare({ missed })
      const unfinished = { id: 'a', ageMs: 10 * MINUTE, isRetrying, hasCheckpoint: false }
      return decideSlot(
        slotsOf(declared),
        { slotMs: nowMs, nowMs, lastSlotMs: 0, unfinished },
        declared,
      )
    })
  const waits = { slotMs: nowMs, nextMs: 21 * MINUTE }
  const replaces = { enqueueMs: nowMs, slotMs: 30 * MINUTE, nextMs: 30 * MINUTE }

  assert.deepEqual(decide(false), [waits, waits, waits])
  assert.deepEqual(decide(true), [replaces, replaces, waits])
})
