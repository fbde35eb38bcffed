/**
 * Tests the race of a timeout and of a cancellation with each kind of step that is in progress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../packages/holdfast/src/model/index.ts'
import type { StepBuilder } from '../../../packages/holdfast/src/model/sagas/saga-builder.ts'
import { PlannedSaga } from './planner-rig.ts'
import { database, defaults, hotel, rooms, trips } from './rig.ts'

const nothing = (): void => {}
const input = () => ({ item: 'a' })
const call = (steps: StepBuilder, name = 'x') =>
  steps.call(name, rooms.reserve, { input, compensate: rooms.release })

const KINDS: Readonly<Record<string, (steps: StepBuilder) => unknown>> = {
  local: (steps) => steps.local('x', nothing),
  call,
  pivot: (steps) => steps.pivot('x', rooms.charge, { input }),
  sleep: (steps) => steps.sleep('x', '1h'),
  wait: (steps) => steps.waitFor('x', hotel.approved, { id: () => 't1', timeout: '1h' }),
  parallel: (steps) => steps.parallel('p', [call, (branch) => call(branch, 'y')]),
  loop: (steps) => steps.each('e', { items: () => [1], max: 1 }, call),
}

for (const [kind, add] of Object.entries(KINDS))
  for (const isLast of [true, false])
    for (const rival of ['timeout', 'canceled']) {
      test(`P7: ${rival} during a ${kind} step that is ${isLast ? '' : 'not '}the last`, async () => {
        const steps = (builder: StepBuilder): void => {
          add(builder)
          if (!isLast) builder.local('next', nothing)
        }
        const run = new PlannedSaga(saga(trips, database, { ...defaults, steps: steps as never }))
        await run.claim()
        if (rival === 'timeout') run.nowMs = run.saga.timeoutMs
        else run.cancelReason = 'canceled'
        run.signal('approved', 'ann')
        if (run.actions.length === 0) await run.claim()
        const performed = await run.succeed()

        const completes = kind === 'pivot' || (isLast && rival === 'timeout')
        assert.deepEqual(
          [run.plan.isFinished, run.progress.failure?.reason],
          [true, completes ? undefined : rival],
        )
        assert.equal(performed.includes('next'), completes && !isLast)
      })
    }
