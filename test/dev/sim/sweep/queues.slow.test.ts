/** The sweep finds the bugs of an application on pg-boss or Graphile Worker, and waits for their timers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepQueue } from './queues.ts'

test('a job starts before the request that has added it has stored its row', async () => {
  const { findings } = await sweepQueue(
    { QUEUE: 'pg-boss', BUG: 'skips-missing-order' },
    /work of .* starts/,
  )

  assert.match(findings[0]?.detail ?? 'no finding', /the effects at bank.example differ/)
})

test('Graphile Worker gets the four hours after which it repeats the job of a crashed worker', async () => {
  const { findings } = await sweepQueue(
    { QUEUE: 'graphile-worker', BUG: 'no-key' },
    /crashes after the call .*charges$/,
  )

  assert.match(findings[0]?.detail ?? 'no finding', /POST \/charges is repeated/)
})

test('a job that keeps failing is reported, and not waited for', async () => {
  const { findings } = await sweepQueue({ QUEUE: 'pg-boss', BUG: 'always-throws' }, /./)

  assert.equal(findings[0]?.detail, 'job charge keeps failing: The card is missing.')
})

const waitTwoDays: Flow = async (app) => {
  await app.advance('2d')
  assert.equal(app.calls('bank.example').length, 2)
}

test('a schedule of pg-boss runs while a flow lets time pass', async () => {
  const { findings } = await sweepQueue({ QUEUE: 'pg-boss', CRON: '0 3 * * *' }, /^$/, waitTwoDays)

  assert.deepEqual(findings, [])
})
