/**
 * Tests a workflow whose callee has not been deployed with the edge yet.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { problemReply } from '../../../src/core/http/problem-details.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, rooms, WorkflowRig, trips } from './rig.ts'

const trip = workflow(trips, database, {
  ...defaults,
  run: (w, { id }) => w.call('charge', rooms.charge, { item: id }, { pivot: true }),
})

test('a denied step is reported after its first attempt, and is retried until it is allowed', async () => {
  await using rig = await WorkflowRig.open(postgres, trip)
  const denial = problemReply(new HoldfastError('HF_CALLER_DENIED', { detail: 'no edge' }))
  rig.intercept = async () => denial

  await rig.start(trip, { id: 't1' })
  const error = await rig.time.advanceUntil(async () => (await rig.show('t1')).error ?? undefined)
  rig.intercept = (_operation, send) => send()

  const { status, error: lastError } = await rig.until(trip, 't1')
  assert.deepEqual(
    [status, lastError, await rig.lines('hotel')],
    ['completed', undefined, ['charge t1']],
  )
  assert.match(error, /Step 'charge': HF_CALLER_DENIED/)
})
