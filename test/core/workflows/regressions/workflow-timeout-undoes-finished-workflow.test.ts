/**
 * The last step committed after the timeout, and the run was compensated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begin, HOUR_MS } from '../planner-rig.ts'

test('the last step completes a run whose timeout has passed', async () => {
  const run = await begin((w) => w.transaction('last', () => {}), { deadline: '1h' })
  run.nowMs = HOUR_MS
  await run.completeWith('ok')

  assert.deepEqual([run.isFinished, run.failure], [true, undefined])
})
