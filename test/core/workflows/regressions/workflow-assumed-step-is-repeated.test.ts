/**
 * A call that an operator had recorded as succeeded was sent again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begin } from '../planner-rig.ts'
import { rooms } from '../rig.ts'

test('a compensation that lacks the result of its call parks the run', async () => {
  const run = await begin((w) =>
    w.call(
      'c',
      rooms.charge,
      { item: 'a' },
      {
        compensate: { call: rooms.refund, input: ({ output }) => ({ item: output.receipt }) },
      },
    ),
  )
  for (const entry of run.journal.entries)
    run.journal.move(entry, {
      state: 'succeeded',
      output: '',
      endedAtMs: 0,
      effect: 'possible',
      isAssumed: true,
    })
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.claim(), [])
  assert.match(run.parkedReason, /Step 'c': .*receipt/)
})
