/**
 * Tests the race of a timeout and of a cancellation with each kind of step that is in progress.
 * The worker, not the planner, rolls back a transaction. `races.pg.test.ts` tests that.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begin, HOUR_MS, type Outcome, type PlannedRun, type Run } from './planner-rig.ts'
import { rooms, type Steps, undoable } from './rig.ts'

const nothing = (): void => {}
const item = { item: 'a' }
const call = (w: Steps, name = 'x') => w.call(name, rooms.reserve, item, undoable)

const KINDS = {
  transaction: (w) => w.transaction('x', nothing),
  step: (w) => w.step('x', nothing),
  call,
  pivot: (w) => w.call('x', rooms.charge, item, { pivot: true }),
  'pivot step': (w) => w.step('x', nothing, { pivot: true }),
  sleep: (w) => w.sleep('x', '1h'),
  wait: (w) => w.wait('x', 'approved', { timeout: '1h' }),
  'parallel call': (w) => Promise.all([call(w), call(w, 'y')]),
  query: (w) => w.call('x', rooms.count, {}),
} satisfies Record<string, Run>

const RIVALS = ['timeout', 'canceled'] as const

/** Ends the first attempts with the outcomes `before`, and then lets the run time out or cancels it. */
async function race(
  rival: (typeof RIVALS)[number],
  steps: Run,
  ...before: readonly Outcome[]
): Promise<PlannedRun> {
  const run = await begin(steps)
  for (const outcome of before) await run.completeWith(outcome)
  if (rival === 'timeout') run.nowMs = 24 * HOUR_MS
  else run.cancelReason = 'canceled'
  return run
}

for (const [kind, first] of Object.entries(KINDS))
  for (const isLast of [true, false])
    for (const rival of RIVALS) {
      test(`timeout-spares-finished-runs: ${rival} during a ${kind} that is ${isLast ? '' : 'not '}the last step`, async () => {
        const run = await race(rival, async (w) => {
          await first(w)
          if (!isLast) await w.transaction('next', nothing)
        })
        run.receive('approved', 'ann')
        if (run.actions.length === 0) await run.claim()
        if (kind === 'query') await run.completeWith('number')
        const performed = await run.succeed()

        const completes = kind.startsWith('pivot') || (isLast && rival === 'timeout')
        assert.deepEqual(
          [run.isFinished, run.failure?.reason],
          [true, completes ? undefined : rival],
        )
        assert.equal(performed.includes('next'), completes && !isLast)
      })
    }

const callThenPivot: Run = async (w) => {
  await call(w, 'a')
  await w.call('p', rooms.charge, item, { pivot: true })
  await w.transaction('after', nothing)
}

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

      // A cancellation precedes the delivery of a refusal, which the function might have caught.
      const first = outcome === 'refused' && rival === 'canceled' ? rival : reason
      assert.deepEqual(
        [await run.succeed(), run.isFinished, run.failure?.reason],
        [expected, true, first],
      )
    })
  }

test('timeout-spares-finished-runs: the timeout lets the last call finish', async () => {
  const run = await race('timeout', (w) => call(w))
  assert.deepEqual(await run.end('pending'), ['x'])
  await run.end('ok')

  assert.deepEqual([run.isFinished, run.failure], [true, undefined])
})

test('timeout-spares-finished-runs: an event that arrived after the timeout does not end the last wait', async () => {
  const run = await race('timeout', (w) => w.wait('x', 'approved', { timeout: '48h' }))
  run.receive('approved', 'ann', run.nowMs + 1)
  await run.claim(run.nowMs + 2)

  assert.equal(run.failure?.reason, 'timeout')
})

test('the last step completes a run whose timeout has passed', async () => {
  const run = await begin((w) => w.transaction('last', () => {}), { deadline: '1h' })
  run.nowMs = HOUR_MS
  await run.completeWith('ok')

  assert.deepEqual([run.isFinished, run.failure], [true, undefined])
})
