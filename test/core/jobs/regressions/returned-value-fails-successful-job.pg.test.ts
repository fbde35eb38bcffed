/** A job that returned the response of its SDK was recorded as failed after it had sent the mail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openRigs } from '../../../conformance/attempts/rig.ts'

const startRig = await openRigs()

for (const kind of ['job', 'complete'] as const)
  test(`${kind}: a response that could not even be stored is discarded`, async () => {
    const response = { messageId: 'm-1', headers: new Map(), request: {} }
    response.request = response

    await using rig = await startRig(kind, { run: () => response })

    await rig.assertState({ status: 'completed', starts: 1, error: null })
    assert.deepEqual(await rig.lines(), kind === 'job' ? [] : ['done'])
  })
