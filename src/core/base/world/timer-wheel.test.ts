/**
 * Tests that the timer wheel behaves like independent timers. It runs on a fake clock and host
 * timer, and is compared with a sorted list.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type HostTimer, TimerWheel } from './timer-wheel.ts'

/** A timer wheel with a fake clock and host timer, which the test advances. */
class FakeHost implements HostTimer {
  readonly wheel: TimerWheel
  nowMs: number
  /** When the host timer fires. */
  atMs = Number.POSITIVE_INFINITY
  keepsAlive = false
  fireCount = 0
  #callback = (): void => undefined

  constructor(startMs = 0) {
    this.nowMs = startMs
    this.wheel = new TimerWheel({ monotonicMs: () => this.nowMs, wallMs: () => 0 }, this)
  }

  set(delayMs: number, fire: () => void): void {
    this.atMs = this.nowMs + delayMs
    this.#callback = fire
    this.keepsAlive = true
  }

  keepAlive(isNeeded: boolean): void {
    this.keepsAlive = isNeeded
  }

  advance(ms: number): void {
    const untilMs = this.nowMs + ms
    while (this.atMs <= untilMs) this.#fire(this.atMs)
    this.nowMs = untilMs
  }

  /** Advances time without firing timers on the way, as a blocked event loop does. */
  stall(ms: number): void {
    this.nowMs += ms
    while (this.atMs <= this.nowMs) this.#fire(this.nowMs)
  }

  #fire(atMs: number): void {
    this.nowMs = atMs
    this.atMs = Number.POSITIVE_INFINITY
    this.fireCount += 1
    this.#callback()
  }
}

type Move =
  | { readonly do: 'set'; readonly delayMs: number }
  | { readonly do: 'cancel'; readonly which: number }
  | { readonly do: 'advance' | 'stall'; readonly ms: number }

/**
 * Starts at half a millisecond, so that no timer is set for a tick that has already been processed.
 */
const START_MS = 4_000.5
const delay = fc.oneof(fc.integer({ min: 0, max: 20 }), fc.integer({ min: 0, max: 9_000 }))

const move: fc.Arbitrary<Move> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('set' as const), delayMs: delay }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('cancel' as const), which: fc.nat(30) }) },
  fc.record({ do: fc.constantFrom('advance' as const, 'stall' as const), ms: delay }),
)

test('timers fire once, in order, at most 1 ms late, and keep the process alive while pending', async () => {
  await fc.assert(fc.property(fc.array(move, { maxLength: 60 }), play), { numRuns: 400, seed: 11 })
})

interface ExpectedTimer {
  readonly id: number
  readonly dueMs: number
}

function isDue({ dueMs }: ExpectedTimer, nowMs: number): boolean {
  return Math.ceil(dueMs) <= nowMs
}

function play(moves: readonly Move[]): void {
  const host = new FakeHost(START_MS)
  const ran: number[] = []
  const cancels: (() => void)[] = []
  let planned: ExpectedTimer[] = []
  const set = (delayMs: number): void => {
    const id = cancels.length
    const dueMs = host.nowMs + delayMs
    planned.push({ id, dueMs })
    const run = (): void => {
      assert.ok(
        host.nowMs >= dueMs,
        `timers-run-once-never-early: ${id} ran ${dueMs - host.nowMs} ms early`,
      )
      ran.push(id)
    }
    if (id % 2 === 0) return void cancels.push(host.wheel.after(delayMs, run))
    const timer = host.wheel.at(dueMs, { onTime: run })
    cancels.push(() => timer.cancel())
  }
  const due = (): number[] => {
    const now = planned.filter((each) => isDue(each, host.nowMs))
    planned = planned.filter((each) => !isDue(each, host.nowMs))
    return now.toSorted((one, other) => one.dueMs - other.dueMs).map(({ id }) => id)
  }
  for (const each of moves) {
    if (each.do === 'set') set(each.delayMs)
    if (each.do === 'cancel') {
      cancels[each.which]?.()
      planned = planned.filter(({ id }) => id !== each.which)
    }
    if (each.do === 'advance') host.advance(each.ms)
    if (each.do === 'stall') host.stall(each.ms)
    if (each.do === 'advance' || each.do === 'stall') {
      assert.deepEqual(ran.splice(0), due())
    }
    assert.equal(host.wheel.pending, planned.length)
    assert.equal(host.keepsAlive, planned.length > 0)
    const firstMs = Math.min(...planned.map(({ dueMs }) => dueMs))
    assert.ok(
      host.atMs <= Math.max(host.nowMs, firstMs) + 1,
      'host-timer-is-never-late: the host timer is set too late',
    )
  }
}

test('a thousand deadlines that are canceled in time fire the host timer only once', () => {
  const host = new FakeHost()

  for (let n = 0; n < 1_000; n += 1) {
    host.wheel.after(1_000, () => assert.fail('a canceled timer fired'))()
    host.advance(1)
  }
  host.advance(10_000)

  assert.equal(host.fireCount, 1)
})

test('setting a timer later than the host timer does not read the clock', () => {
  let readings = 0
  const clock = { monotonicMs: () => (readings += 1), wallMs: () => 0 }
  const wheel = new TimerWheel(clock, { set: () => {}, keepAlive: () => {} })
  const due = { onTime: () => {} }
  wheel.at(1_000, due).cancel()
  const before = readings

  for (let n = 0; n < 100; n += 1) wheel.at(1_000 + n, due).cancel()

  assert.equal(readings, before)
})

test('timers-run-in-order: a timer set by a callback runs after the timers that were already due', () => {
  const host = new FakeHost()
  const ran: string[] = []
  host.wheel.after(5, () => {
    ran.push('first')
    host.wheel.after(0, () => ran.push('set by the first'))
  })
  host.wheel.after(5, () => ran.push('second'))

  host.advance(6)

  assert.deepEqual(ran, ['first', 'second', 'set by the first'])
})

test('timers-run-once-never-early: a timer canceled by another timer of the same millisecond does not run', () => {
  const host = new FakeHost()
  const cancels: (() => void)[] = []
  host.wheel.after(5, () => cancels.forEach((cancel) => cancel()))
  cancels.push(host.wheel.after(5, () => assert.fail('a canceled timer fired')))

  host.advance(10)

  assert.equal(host.wheel.pending, 0)
})

test('throwing-callback-stops-no-timer: a callback that throws does not prevent other timers from running', () => {
  const host = new FakeHost()
  let ran = 0
  host.wheel.after(5, () => {
    throw new Error('a bug')
  })
  host.wheel.after(5, () => (ran += 1))
  host.wheel.after(7, () => (ran += 1))

  assert.throws(() => host.advance(10), /a bug/)
  host.advance(10)

  assert.equal(ran, 2)
  assert.equal(host.keepsAlive, false)
})
