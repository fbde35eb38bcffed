/** The application's own timers do not keep `advance` from skipping idle time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'

test('advance skips a short timeout that keeps setting itself, as that of a pool does', async (t) => {
  let ticks = 0
  const tick = (): void => {
    ticks += 1
    setTimeout(tick, 1_000)
  }
  const poll = job({ name: 'poll', run: tick })
  const app = await startTestSystem({ jobs: [poll] })
  t.after(() => app.stop())
  await app.jobs.enqueue(poll, undefined)

  await app.advance('10m')
  assert.ok(ticks > 60 && ticks < 200, `${ticks} ticks`)
})
