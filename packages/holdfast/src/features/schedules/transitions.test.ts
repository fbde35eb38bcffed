/**
 * Tests the rules for missed slots, failures, clock jumps and changed expressions. Times are
 * minutes since the Unix epoch.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { schedule, type ScheduleOptions, slotsOf } from '../../model/index.ts'
import {
  chooseStep,
  completeAttempt,
  type DeclaredSchedule,
  failAttempt,
  initialState,
  replaceExpression,
  requestRun,
  type ScheduleState,
  startAttempt,
  startBackfill,
} from './transitions.ts'

const MINUTE = 60_000

function declare(options: Partial<ScheduleOptions> = {}): DeclaredSchedule {
  const declared = schedule('job', { cron: '*/10 * * * *', ...options }, () => {})
  return { ...declared, slots: slotsOf(declared) }
}

const stepAt = (declared: DeclaredSchedule, state: ScheduleState, minute: number): string =>
  chooseStep(declared, state, { nowMs: minute * MINUTE, isExclusive: false })

const start = (declared: DeclaredSchedule, state: ScheduleState, minute: number): ScheduleState =>
  startAttempt(declared, state, { nowMs: minute * MINUTE, claim: 'claim' })

const fail = (declared: DeclaredSchedule, state: ScheduleState, minute: number): ScheduleState =>
  failAttempt(declared, start(declared, state, minute), {
    nowMs: minute * MINUTE,
    jitter: 1,
    error: 'failed',
  })

/** Runs everything that is due at each of `minutes`, and returns the slots that committed. */
function run(
  declared: DeclaredSchedule,
  minutes: readonly number[],
  from = initialState(declared, 0),
): number[] {
  const committed: number[] = []
  let state = from
  for (const minute of minutes) {
    while (stepAt(declared, state, minute) === 'attempt') {
      state = start(declared, state, minute)
      if (state.claim === null) break
      committed.push(state.slotMs / MINUTE)
      state = completeAttempt(declared, state)
    }
  }
  return committed
}

test('R3: after an outage, the policy decides which slots run', () => {
  assert.deepEqual(run(declare(), [10, 55, 60]), [10, 50, 60])
  assert.deepEqual(run(declare({ missed: 'skip' }), [10, 55, 60, 90.5]), [10, 60, 90])
  assert.deepEqual(run(declare({ missed: 'all' }), [10, 55]), [10, 20, 30, 40, 50])
  assert.deepEqual(run(declare({ missed: 'all', maxCatchUp: 2 }), [10, 55]), [10, 40, 50])
  assert.equal(run(declare({ missed: 'all' }), [1_000_000]).length, 100)
})

test('R1: no slot runs again after the clock jumps back', () => {
  for (const missed of ['latest', 'all', 'skip'] as const)
    assert.deepEqual(run(declare({ missed }), [10, 20, 5, 10, 20, 30]), [10, 20, 30])
})

test('a failing slot is retried until the next one is due, or with `all` until it commits', () => {
  for (const missed of ['latest', 'skip'] as const) {
    const declared = declare({ missed })
    const failing = fail(declared, initialState(declared, 0), 10)
    assert.deepEqual(run(declared, [15], failing), [10])
    assert.deepEqual(run(declared, [20], failing), [20])
  }
  const all = declare({ missed: 'all', maxCatchUp: 2 })
  assert.deepEqual(run(all, [55], fail(all, initialState(all, 0), 10)), [10, 40, 50])
})

const delays = (declared: DeclaredSchedule, minute: number): number[] =>
  [0, 1, 2, 5_000].map((attempts) => {
    const state = { ...initialState(declared, 0), attempts }
    return (fail(declared, state, minute).nextMs - minute * MINUTE) / 1_000
  })

test('the backoff doubles up to five minutes, and does not delay a replacing slot', () => {
  assert.deepEqual(delays(declare({ missed: 'all' }), 19), [1, 2, 4, 300])
  assert.deepEqual(delays(declare(), 19), [1, 2, 4, 60])
})

test('R2: a claim is taken over only after the timeout, and the crash is recorded', () => {
  const declared = declare({ timeout: '2m' })
  const running = start(declared, initialState(declared, 0), 10)

  assert.equal(stepAt(declared, running, 12), 'none')
  assert.equal(stepAt(declared, running, 12.1), 'attempt')
  assert.match(start(declared, running, 12.1).lastError ?? '', /did not finish/)
})

test('R4: an expression is replaced only after an unconfirmed challenge, and not during a run', () => {
  const [old, next] = [declare(), declare({ cron: '*/7 * * * *' })]
  const challenged = { ...initialState(old, 0), challengedMs: 6.9 * MINUTE }
  const running = { ...start(old, challenged, 10), challengedMs: 10 * MINUTE }

  assert.equal(stepAt(next, initialState(old, 0), 10), 'challenge')
  assert.equal(stepAt(next, challenged, 7), 'none')
  assert.equal(stepAt(old, challenged, 7), 'confirm')
  assert.equal(stepAt(next, challenged, 7.2), 'replace')
  assert.equal(stepAt(next, running, 10.4), 'none')
  assert.deepEqual(
    run(next, [7.2, 10, 14], replaceExpression(next, challenged, 7.2 * MINUTE)),
    [7, 14],
  )
  assert.deepEqual(run(next, [11, 14], replaceExpression(next, challenged, 11 * MINUTE)), [10, 14])
})

test('R4: a changed time zone is a changed expression', () => {
  const moved = declare({ timeZone: 'Asia/Kathmandu' })

  assert.equal(stepAt(moved, initialState(declare(), 0), 10), 'challenge')
})

test('a requested run adds one slot, even if it is requested twice or starts late', () => {
  const declared = declare({ missed: 'skip' })
  const requested = requestRun(requestRun(initialState(declared, 0), 3 * MINUTE), 4 * MINUTE)

  assert.deepEqual(run(declared, [8, 10], requested), [3, 10])
  assert.deepEqual(run(declared, [55], requestRun(initialState(declared, 0), 55 * MINUTE)), [50])
})

test('a paused schedule starts no attempt', () => {
  assert.equal(stepAt(declare(), { ...initialState(declare(), 0), isPaused: true }, 15), 'none')
})

test('a backfill runs each of its slots, and neither loses nor repeats a regular one', () => {
  const declared = declare({ missed: 'skip' })
  const waiting = initialState(declared, 95 * MINUTE)
  const slots = declared.slots.toBackfill({ fromMs: 20 * MINUTE, toMs: 40 * MINUTE }, Infinity)
  assert.deepEqual(
    run(declared, [96, 100], startBackfill(waiting, slots, 95 * MINUTE)),
    [20, 30, 40, 100],
  )
  assert.equal(startBackfill(waiting, slots, 100 * MINUTE), undefined)
})

test('a failing backfill backs off, and then yields to the regular slots', () => {
  const declared = declare()
  let state = startBackfill(initialState(declared, 95 * MINUTE), [0], 95 * MINUTE) ?? assert.fail()
  for (let attempt = 0; attempt < 8; attempt += 1)
    state = fail(declared, state, state.nextMs / MINUTE + 0.01)
  assert.equal(stepAt(declared, state, 98), 'none')
  assert.partialDeepStrictEqual(start(declared, state, 100), {
    slotMs: 100 * MINUTE,
    backfill: null,
  })
})

test('an override does not use up the attempts of a backfill', () => {
  const declared = declare()
  let state = startBackfill(initialState(declared, 95 * MINUTE), [0], 95 * MINUTE) ?? assert.fail()
  for (let minute = 96; minute < 116; minute += 1) {
    const failure = { nowMs: minute * MINUTE, jitter: 1, error: 'HF_OVERRIDE_ACTIVE' }
    state = failAttempt(declared, start(declared, state, minute), failure)
  }
  assert.deepEqual(run(declared, [116], state), [0, 110])
})
