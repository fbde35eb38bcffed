/**
 * An event that could not be read blocked its wait for good. It now parks the run, which a release or a cancellation
 * continues (unreadable-event-stops-the-run and throwing-match-stops-the-run in `pending-events.ts`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { begin, HOUR_MS, type PlannedRun, type Run } from '../planner-rig.ts'

const waiting =
  (accepts: (by: string) => boolean): Run =>
  async (w) => {
    const event = await w.wait('w', 'approved', {
      timeout: '1h',
      match: ({ payload }) => accepts(payload.by),
    })
    return event?.payload.by ?? 'timed out'
  }

async function beginWith(...senders: readonly unknown[]): Promise<PlannedRun> {
  const run = await begin(waiting((by) => BigInt(by) > 0))
  for (const by of senders) run.receive('approved', by)
  await run.claim(HOUR_MS)
  return run
}

for (const [problem, bad, reason] of [
  ['its schema rejects', null, /holds an event that cannot be read: .*by/],
  ['makes `match` throw', 'bad', /Step 'w': its `match` threw .*SyntaxError/],
] as const) {
  test(`no later event overtakes one that ${problem}, until a release ignores it`, async () => {
    const run = await beginWith(bad, '7')
    assert.match(run.parkedReason, reason)

    const events = { approved: z.object({ by: z.string().catch('bad') }) }
    await run.deploy(
      waiting((by) => by !== 'bad'),
      { events },
    )
    assert.deepEqual([run.result, run.events.length], ['7', 1])
  })

  test(`a run with an event that ${problem} does not time out, and can be canceled`, async () => {
    const run = await beginWith(bad)
    assert.match(run.parkedReason, reason)

    run.cancelReason = 'canceled'
    await run.claim()
    assert.deepEqual([run.isFinished, run.failure?.reason], [true, 'canceled'])
  })
}
