/**
 * An idempotency key that expires between the decision to repeat a pivot and its start.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { postgres } from '../../support/databases.ts'
import { JobRig, media } from '../jobs/rig.ts'
import { database, defaults } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const RETENTION_MS = 1_000

test('no-resend-after-key-expiry: a pivot is not repeated after a save that has outlasted its key', async (t) => {
  const send = t.mock.fn(() => Promise.reject(new Error('The response was lost.')))
  const flow = workflow(media, database, {
    ...defaults,
    run: (w) => w.step('pay', send, { pivot: true, keyRetention: `${RETENTION_MS}ms` }),
  })
  await using rig: JobRig = await JobRig.open(postgres, {
    workflows: [flow],
    wrap: (connection) => ({
      script: (text) => connection.script(text),
      release: (options) => connection.release(options),
      async query(...statement) {
        const isRepetition =
          send.mock.callCount() > 0 && JSON.stringify(statement).includes('isInFlight')
        if (isRepetition) await rig.time.sleep(RETENTION_MS)
        return connection.query(...statement)
      },
    }),
  })

  await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))

  const { error: reason = '' } = await rig.time.advanceUntil(async () => {
    const run = await holdfast.in(rig.db).workflows.get(flow, 'a')
    return run?.status === 'parked' && run
  })
  assert.match(reason, /may no longer retain/)
  assert.equal(send.mock.callCount(), 1)
})
