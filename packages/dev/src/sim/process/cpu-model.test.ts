import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Incarnation, Process } from './process.ts'
import { Schedule } from '../time/scheduler.ts'
import { Trace } from '../trace.ts'

test('C2: two handlers that begin at once occupy the processor one after the other', async () => {
  const schedule = new Schedule(1, new Trace({ keeps: false }))
  const surroundings = {
    seed: 1,
    schedule,
    networkOf: () => ({ send: async () => assert.fail(), listen: async () => assert.fail() }),
    died: () => {},
    violated: () => {},
  }
  const busy = new Incarnation(new Process('shelf', () => {}, surroundings), 1, surroundings)
  const endedMs: number[] = []
  const work = async (): Promise<void> => {
    await busy.occupy(10_000)
    endedMs.push(schedule.nowUs / 1_000)
  }

  const both = Promise.all([work(), work()])
  await schedule.run({ untilUs: 50_000, isOver: () => false, between: () => undefined })
  await both

  assert.deepEqual(endedMs, [10, 20])
})
