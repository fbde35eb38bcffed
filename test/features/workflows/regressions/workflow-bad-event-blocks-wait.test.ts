/**
 * An event that could not be read blocked its wait (P8 in `planner.ts`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begin, HOUR_MS, type PlannedRun } from '../planner-rig.ts'

/** The schema rejects the first event, and `match` throws for the second. */
async function beginWithBadEvents(): Promise<PlannedRun> {
  const run = await begin(async (w) => {
    const event = await w.wait('w', 'approved', {
      timeout: '1h',
      match: ({ payload }) => BigInt(payload.by) > 0,
    })
    return event?.payload.by ?? 'timed out'
  })
  run.receive('approved', null)
  run.receive('approved', 'bad')
  await run.claim()
  return run
}

test('a later event ends the wait', async () => {
  const run = await beginWithBadEvents()
  run.receive('approved', '7')
  await run.claim()

  assert.equal(run.result, '7')
})

test('the wait still times out', async () => {
  const run = await beginWithBadEvents()
  await run.claim(HOUR_MS)

  assert.equal(run.result, 'timed out')
})
