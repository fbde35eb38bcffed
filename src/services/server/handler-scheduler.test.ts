/**
 * Tests that CPU-heavy handlers do not prevent other requests from being received. The tests step a
 * fake event loop whose clock advances as handlers run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { HandlerScheduler } from './handler-scheduler.ts'

/**
 * Creates a fake event loop with a scheduler. A handler initially takes `firstMs`, and the I/O in
 * each tick takes `roundMs`.
 */
function createLoop(firstMs: number, roundMs = 0) {
  let nowMs = 0
  let handlerMs = firstMs
  let due: (() => void)[] = []
  const started: number[] = []
  const dropped: number[] = []
  const keys = new Map<number, object>()
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const timers = { after: () => () => {}, nextIteration: (run: () => void) => void due.push(run) }
  const scheduler = new HandlerScheduler({ clock, timers })
  const compute = (name: number): void => {
    started.push(name)
    nowMs += handlerMs
  }
  return {
    begun: started,
    dropped,
    /** Sets the duration of subsequent handlers. */
    setHandlerMs(ms: number): void {
      handlerMs = ms
    },
    drop(name: number): void {
      const key = keys.get(name)
      keys.delete(name)
      if (key !== undefined) scheduler.drop(key)
    },
    /**
     * Delivers requests in one socket chunk, so that all of them reach the scheduler before the
     * first one runs.
     */
    arrive(names: readonly number[]): void {
      const free = names.filter((name) => {
        const key = {}
        const granted = scheduler.acquire(key)
        if (granted !== undefined) keys.set(name, key)
        void granted?.then(() => (keys.delete(name) ? compute(name) : dropped.push(name)))
        return granted === undefined
      })
      for (const name of free) compute(name)
    },
    /**
     * Runs the callbacks that were scheduled before this tick, and returns the number of handlers
     * that started.
     */
    async tick(): Promise<number> {
      const before = started.length
      const running = due
      due = []
      nowMs += roundMs
      for (const run of running) {
        run()
        await Promise.resolve()
      }
      return started.length - before
    },
    scheduled: () => due.length,
  }
}

const numbers = (from: number, count: number): readonly number[] =>
  Array.from({ length: count }, (_, index) => from + index)

/**
 * Runs ticks until nothing is scheduled, and returns the number of handlers that started in each.
 */
async function runUntilIdle(loop: ReturnType<typeof createLoop>): Promise<readonly number[]> {
  const counts: number[] = []
  while (loop.scheduled() > 0) {
    counts.push(await loop.tick())
    assert.ok(counts.length < 1_000, 'idle-scheduler-schedules-nothing: the loop becomes idle')
  }
  return counts
}

/** Runs enough handlers for the scheduler to learn their duration. */
async function warmUp(loop: ReturnType<typeof createLoop>): Promise<void> {
  for (let call = 0; call < 20; call += 1) {
    loop.arrive([0])
    await runUntilIdle(loop)
  }
  loop.begun.length = 0
}

test('slices-bound-handler-starts, handlers-start-in-arrival-order: handlers that take 10 ms start one per tick, in order of arrival', async () => {
  const loop = createLoop(10)
  await warmUp(loop)

  loop.arrive(numbers(1, 20))
  const counts = await runUntilIdle(loop)

  assert.deepEqual(loop.begun, numbers(1, 20))
  assert.ok(
    counts.slice(1).every((count) => count <= 2),
    counts.join(),
  )
  assert.ok(counts.filter((count) => count === 1).length >= 15, counts.join())
})

test('scheduler-yields-between-slices: each tick that runs handlers is followed by one that does not, so responses can be sent', async () => {
  const loop = createLoop(10)
  loop.arrive(numbers(0, 10))
  await runUntilIdle(loop)

  loop.arrive(numbers(10, 10))
  const counts = await runUntilIdle(loop)

  assert.ok(
    counts.every((count, index) => count === 0 || (counts[index + 1] ?? 0) === 0),
    counts.join(),
  )
})

test('scheduler-yields-between-slices: the scheduler keeps yielding while requests arrive, up to a time limit', async () => {
  const loop = createLoop(10, 0.1)
  await warmUp(loop)

  loop.arrive([1, 2])
  const counts = await runUntilIdle(loop)

  const ticks = counts.findIndex((count) => count > 0)
  assert.ok(ticks > 45 && ticks < 55, `${ticks} ticks before the second handler started`)
})

test('slices-bound-handler-starts: any number of very fast handlers start immediately', async () => {
  const loop = createLoop(0.01)
  loop.arrive(numbers(0, 200))
  await runUntilIdle(loop)

  loop.arrive(numbers(200, 200))

  assert.equal(loop.begun.length, 400)
  await runUntilIdle(loop)
})

test('handlers-start-in-arrival-order: a dropped request uses no slot, and is woken so that it can be rejected', async () => {
  const loop = createLoop(10)
  await warmUp(loop)

  loop.arrive(numbers(1, 20))
  for (const name of numbers(2, 18)) loop.drop(name)
  const counts = await runUntilIdle(loop)

  assert.deepEqual(loop.begun, [1, 20])
  assert.deepEqual(loop.dropped, numbers(2, 18))
  assert.ok(counts.length < 10, counts.join())
})

test('slices-bound-handler-starts: a request that replaces the last waiting one does not corrupt the duration estimate', async () => {
  const loop = createLoop(4)
  await warmUp(loop)
  loop.setHandlerMs(0.1)
  loop.arrive([1, 2])
  await loop.tick()

  loop.drop(2)
  loop.setHandlerMs(10)
  loop.arrive([3])
  await runUntilIdle(loop)
  loop.setHandlerMs(0.1)
  for (const name of numbers(4, 20)) {
    loop.arrive([name])
    await runUntilIdle(loop)
  }
  loop.arrive(numbers(24, 10))

  assert.deepEqual(loop.begun, [1, 3, ...numbers(4, 30)])
  await runUntilIdle(loop)
})

test('idle-scheduler-schedules-nothing: nothing is scheduled when idle, and a world without event loop ticks never delays a handler', async () => {
  const loop = createLoop(10)
  loop.arrive([0])
  await runUntilIdle(loop)

  assert.equal(loop.scheduled(), 0)
  assert.equal(new HandlerScheduler(new ManualWorld()).acquire({}), undefined)
})
