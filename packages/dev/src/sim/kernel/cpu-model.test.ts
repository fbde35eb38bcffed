import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Incarnation, Process } from './process.ts'
import { Scheduler } from './scheduler.ts'
import { Trace } from './trace.ts'

test('cpu-work-runs-in-order: two handlers that start at the same time use the CPU one after the other', async () => {
  const scheduler = new Scheduler(1, new Trace({ keepSteps: false }))
  const host = {
    seed: 1,
    scheduler,
    connectNetwork: () => ({ send: async () => assert.fail(), listen: async () => assert.fail() }),
    onCrash: () => {},
    onViolation: () => {},
  }
  const incarnation = new Incarnation(new Process('shelf', () => {}, host), 1, host)
  const endedMs: number[] = []
  const work = async (): Promise<void> => {
    await incarnation.occupy(10_000)
    endedMs.push(scheduler.nowUs / 1_000)
  }

  const both = Promise.all([work(), work()])
  await scheduler.run({ untilUs: 50_000, isDone: () => false, afterEvent: () => undefined })
  await both

  assert.deepEqual(endedMs, [10, 20])
})
