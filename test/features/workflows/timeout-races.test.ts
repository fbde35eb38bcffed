/**
 * Tests the race of a timeout and of a cancellation with each kind of step that is in progress.
 * The run, not the planner, rolls back a local step. `races.test.ts` tests that.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import type { StepBuilder } from '../../../packages/holdfast/src/model/workflows/workflow-builder.ts'
import { type Outcome, PlannedWorkflow } from './planner-rig.ts'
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
  repeat: (steps) => steps.repeat('r', { until: () => true, max: 1 }, call),
  group: (steps) => steps.group('g', {}, call),
  query: (steps) => steps.call('x', rooms.count, { input: () => ({}) }),
}

const RIVALS = ['timeout', 'canceled'] as const

/** Ends the first attempts with the outcomes `before`, and then lets the workflow time out or cancels it. */
async function race(
  rival: (typeof RIVALS)[number],
  steps: (builder: StepBuilder) => unknown,
  ...before: readonly Outcome[]
): Promise<PlannedWorkflow> {
  const run = new PlannedWorkflow(workflow(trips, database, { ...defaults, steps: steps as never }))
  await run.claim()
  for (const outcome of before) await run.completeWith(outcome)
  if (rival === 'timeout') run.nowMs = run.workflow.timeoutMs
  else run.cancelReason = 'canceled'
  return run
}

for (const [kind, add] of Object.entries(KINDS))
  for (const isLast of [true, false])
    for (const rival of RIVALS) {
      test(`P7: ${rival} during a ${kind} step that is ${isLast ? '' : 'not '}the last`, async () => {
        const steps = (builder: StepBuilder): void => {
          add(builder)
          if (!isLast) builder.local('next', nothing)
        }
        const run = await race(rival, steps)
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

const callThenPivot = (steps: StepBuilder) =>
  call(steps, 'a').pivot('p', rooms.charge, { input }).local('after', nothing)

for (const rival of RIVALS)
  for (const [during, before, outcome, expected, reason] of [
    ['a call', [], 'failed', [], rival],
    ['a call', [], 'unknown', ['undo a'], rival],
    ['a call', [], 'refused', ['undo a'], 'refused'],
    ['the pivot', ['ok'], 'failed', ['undo a'], rival],
    ['the pivot', ['ok'], 'unknown', ['p', 'after'], undefined],
    ['the pivot', ['ok'], 'refused', ['undo a'], 'refused'],
    ['a step after the pivot', ['ok', 'ok'], 'failed', ['after'], undefined],
    ['a compensation', ['ok', 'refused'], 'unknown', ['undo a'], 'refused'],
  ] as const) {
    test(`${rival} during ${during} that ends as ${outcome}`, async () => {
      const run = await race(rival, callThenPivot, ...before)
      await run.completeWith(outcome)

      assert.deepEqual(
        [await run.succeed(), run.plan.isFinished, run.progress.failure?.reason],
        [expected, true, reason],
      )
    })
  }

test('P7: an event that arrived after the timeout does not end the last wait', async () => {
  const run = await race('timeout', (steps) => KINDS['wait']?.(steps))
  run.signal('approved', 'ann')
  run.signals = run.signals.map((each) => ({ ...each, receivedAtMs: run.nowMs + 1 }))
  await run.claim(run.nowMs + 2)

  assert.equal(run.progress.failure?.reason, 'timeout')
})
