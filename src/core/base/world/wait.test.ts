import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep, timerAt, withDeadline } from './wait.ts'
import type { Timers } from './world.ts'

/** Creates fake timers that fire on demand and expose the pending callbacks. */
function createFakeTimers(): Timers & { readonly pending: Set<() => void>; fire(): void } {
  const pending = new Set<() => void>()
  return {
    pending,
    after(_delayMs, run) {
      pending.add(run)
      return () => pending.delete(run)
    },
    fire() {
      const due = [...pending]
      pending.clear()
      for (const run of due) run()
    },
  }
}

test('an aborted sleep rejects with the abort reason and cancels its timer', async () => {
  const timers = createFakeTimers()
  const controller = new AbortController()
  const sleeping = sleep(timers, 1_000, controller.signal)

  controller.abort(new Error('caller left'))

  await assert.rejects(sleeping, /caller left/)
  assert.equal(timers.pending.size, 0)
})

test('a sleep resolves when its timer fires', async () => {
  const timers = createFakeTimers()
  const sleeping = sleep(timers, 1_000)
  timers.fire()
  await sleeping
})

test('a deadline signal aborts with its own reason when it times out', () => {
  const timers = createFakeTimers()
  const timed = withDeadline(timers, 10, () => new Error('too late'))

  timers.fire()

  assert.equal(timed.signal.aborted, true)
  assert.match(String(timed.signal.reason), /too late/)
})

test("a deadline signal aborts with its parent, with the parent's reason", () => {
  const parent = new AbortController()
  const timed = withDeadline(createFakeTimers(), 10, () => new Error('too late'), parent.signal)

  parent.abort(new Error('caller left'))

  assert.match(String(timed.signal.reason), /caller left/)
})

test('waits-leave-nothing-behind: a released deadline signal leaves no timer and no listener', () => {
  const timers = createFakeTimers()
  const parent = new AbortController()
  const timed = withDeadline(timers, 10, () => new Error('too late'), parent.signal)

  timed.release()
  parent.abort()

  assert.equal(timers.pending.size, 0)
  assert.equal(timed.signal.aborted, false)
})

test("the parent's signal is not accessed until this signal is", () => {
  const parent = new AbortController()
  let calls = 0
  const lazy = {
    get signal(): AbortSignal {
      calls += 1
      return parent.signal
    },
  }
  const unused = withDeadline(createFakeTimers(), 10, () => new Error('too late'), lazy)
  unused.release()
  const before = calls

  const timed = withDeadline(createFakeTimers(), 10, () => new Error('too late'), lazy)
  const { signal } = timed
  parent.abort(new Error('it left'))

  assert.deepEqual([before, calls], [0, 1])
  assert.equal(signal.reason, parent.signal.reason)
  timed.release()
})

test('timerAt uses timers.at if it exists and falls back to timers.after', () => {
  const clock = { monotonicMs: () => 100, wallMs: () => 0 }
  const calls: unknown[] = []
  const due = { onTime: () => void calls.push('fired') }
  const cancel = (): void => void calls.push('cancelled')
  const after = (delayMs: number, run: () => void): (() => void) => {
    calls.push(delayMs)
    run()
    return cancel
  }
  const at = (atMs: number): { cancel(): void } => {
    calls.push(atMs)
    return { cancel }
  }

  timerAt({ clock, timers: { after } }, 130, due).cancel()
  timerAt({ clock, timers: { after } }, 70, due)
  timerAt({ clock, timers: { after, at } }, 130, due).cancel()

  assert.deepEqual(calls, [30, 'fired', 'cancelled', 0, 'fired', 130, 'cancelled'])
})

test('a signal is marked as timed out only if it was not aborted earlier', () => {
  const timers = createFakeTimers()
  const parent = new AbortController()
  const left = withDeadline(timers, 10, () => new Error('too late'), parent.signal)
  const late = withDeadline(timers, 10, () => new Error('too late'))
  const { signal } = left

  parent.abort(new Error('caller left'))
  timers.fire()

  assert.deepEqual([left.isTimedOut, late.isTimedOut], [false, true])
  assert.match(String(signal.reason), /caller left/)
})

test('listeners are notified of timeouts and parent aborts, including a second listener on the same signal', () => {
  const timers = createFakeTimers()
  const parent = new AbortController()
  const notified: string[] = []
  const listener = (name: string): { handleEvent(): void } => ({
    handleEvent: () => void notified.push(name),
  })
  const [gone, left, late, both] = [undefined, parent.signal, undefined, undefined].map(
    (parentSignal) => withDeadline(timers, 10, () => new Error('too late'), parentSignal),
  )
  const first = listener('gone')
  gone?.addEventListener('abort', first)
  left?.addEventListener('abort', listener('left'))
  late?.addEventListener('abort', listener('late'))
  both?.addEventListener('abort', listener('one'))
  both?.addEventListener('abort', listener('two'))

  gone?.removeEventListener('abort', first)
  parent.abort(new Error('caller left'))
  timers.fire()

  assert.deepEqual(notified, ['left', 'late', 'two', 'one'])
  assert.match(String(left?.reason), /caller left/)
  assert.deepEqual([left?.aborted, left?.isTimedOut, late?.isTimedOut], [true, false, true])
})
