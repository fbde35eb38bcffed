import assert from 'node:assert/strict'
import { test } from 'node:test'
import { never } from '../current-process.ts'
import { Schedule } from '../time/scheduler.ts'
import { Trace } from '../trace.ts'
import { Process } from './process.ts'

test('what a pause held back comes in its order, and a shorter pause does not end a longer one', async () => {
  const fired: string[] = []
  const schedule = new Schedule(1, new Trace({ keeps: false }))
  const program = new Process(
    'a',
    ({ world: { timers } }) => {
      for (const afterMs of [10, 60, 20, 30, 104])
        timers.after(afterMs, () => fired.push(`${afterMs} at ${schedule.nowUs / 1_000}`))
    },
    {
      seed: 1,
      schedule,
      networkOf: () => ({ send: never, listen: never }),
      died: () => undefined,
      violated: () => undefined,
    },
  )
  const untilMs = async (ms: number): Promise<void> =>
    schedule.run({ untilUs: ms * 1_000, isOver: () => false, between: () => undefined })

  program.start()
  await untilMs(5)
  program.pause(100)
  await untilMs(20)
  program.pause(10)
  await untilMs(200)

  assert.deepEqual(
    fired,
    [10, 20, 30, 60, 104].map((afterMs) => `${afterMs} at 105`),
  )
})
