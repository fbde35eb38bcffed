import assert from 'node:assert/strict'
import { test } from 'node:test'
import { never } from './current-process.ts'
import { Scheduler } from './scheduler.ts'
import { Trace } from './trace.ts'
import { Process } from './process.ts'

test('events delayed by a pause run in order, and a shorter pause does not end a longer one', async () => {
  const fired: string[] = []
  const scheduler = new Scheduler(1, new Trace({ keepSteps: false }))
  const program = new Process(
    'a',
    ({ world: { timers } }) => {
      for (const afterMs of [10, 60, 20, 30, 104])
        timers.after(afterMs, () => fired.push(`${afterMs} at ${scheduler.nowUs / 1_000}`))
    },
    {
      seed: 1,
      scheduler,
      connectNetwork: () => ({ send: never, listen: never }),
      onCrash: () => undefined,
      onViolation: () => undefined,
    },
  )
  const runUntilMs = async (ms: number): Promise<void> =>
    scheduler.run({ untilUs: ms * 1_000, isDone: () => false, afterEvent: () => undefined })

  program.start()
  await runUntilMs(5)
  program.pause(100)
  await runUntilMs(20)
  program.pause(10)
  await runUntilMs(200)

  assert.deepEqual(
    fired,
    [10, 20, 30, 60, 104].map((afterMs) => `${afterMs} at 105`),
  )
})
