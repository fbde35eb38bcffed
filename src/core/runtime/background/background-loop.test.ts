/**
 * Tests cite the invariants of `background-loop.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualWorld, settle } from '../../../../test/support/manual-world.ts'
import type { TelemetryEvent } from '../../telemetry/events.ts'
import { BackgroundLoop, type LoopOptions } from './background-loop.ts'
import type { Runtime } from '../runtime.ts'

function startLoop(options: Omit<LoopOptions, 'name'>) {
  const world = new ManualWorld()
  const startedMs = world.clock.monotonicMs()
  const steps: number[] = []
  const errors: TelemetryEvent[] = []
  const context = {
    world,
    work: { name: 'orders' },
    database: {},
    onTelemetry: (event: TelemetryEvent) => void errors.push(event),
  }
  // A loop that never sleeps uses nothing else.
  const loop = new BackgroundLoop(context as unknown as Runtime, {
    ...options,
    name: 'worker',
    step(previous) {
      steps.push(world.clock.monotonicMs() - startedMs)
      return options.step(previous)
    },
  })
  loop.start()
  return { world, loop, steps, errors }
}

test('loop-steps-never-overlap, wakeup-is-never-lost: wakeups during a step cause one more step after it', async () => {
  const { promise: finished, resolve } = Promise.withResolvers<number>()
  const { world, loop, steps } = startLoop({ step: () => finished })

  loop.wake()
  loop.wake()
  await world.advance(10)
  resolve(1_000)
  await settle()
  await world.advance(1_000)

  assert.deepEqual(steps, [0, 10, 1_010])
})

test('no-error-ends-the-loop: failures are reported and backed off despite wakeups, and a success resets the backoff', async () => {
  const { world, loop, steps, errors } = startLoop({
    step: async () => (steps.length === 6 ? 0 : Promise.reject(new Error('down'))),
  })

  for (let elapsedMs = 0; elapsedMs < 6_000; elapsedMs += 50) {
    await settle()
    loop.wake()
    await world.advance(50)
  }

  assert.deepEqual(steps, [0, 250, 750, 1_750, 3_750, 5_750, 5_750, 6_000])
  assert.equal(errors.length, 7)
  assert.partialDeepStrictEqual(errors[0], {
    type: 'error',
    service: 'orders',
    operation: 'worker',
  })
})

test('loop-steps-never-overlap: stopping ends a wait or a backoff at once', async () => {
  for (const result of [60_000, 'failed'] as const) {
    const { world, loop, steps } = startLoop({ step: async () => result })
    await settle()

    await loop.stop()
    await world.advance(120_000)

    assert.deepEqual(steps, [0])
  }
})

test('a task is aborted after the grace period, and abandoned if it ignores that', async () => {
  const { world, loop } = startLoop({ step: async () => 1_000, graceMs: 3_000, abandonMs: 6_000 })
  let isStopped = false
  loop.spawn(new Promise(() => {}))
  void loop.stop().then(() => (isStopped = true))
  const states = []

  for (const ms of [2_999, 1, 2_999, 1]) {
    await world.advance(ms)
    states.push(`${loop.signal.aborted} ${isStopped}`)
  }

  assert.deepEqual(states, ['false false', 'true false', 'true false', 'true true'])
})

test('a task that fails is reported, and its end wakes the loop', async () => {
  const { world, loop, steps, errors } = startLoop({ step: async () => 60_000 })
  await world.advance(10)

  loop.spawn(Promise.reject(new Error('down')))
  await settle()

  assert.deepEqual([steps, errors.length], [[0, 10], 1])
})
